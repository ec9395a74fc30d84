#include "net/system_environment.h"

#include <pthread.h>

#include <chrono>
#include <condition_variable>
#include <mutex>
#include <random>
#include <thread>
#include <utility>

namespace lockstep::net {
namespace {

template <class ClockType>
std::int64_t NanosecondsOf() {
  return std::chrono::duration_cast<std::chrono::nanoseconds>(ClockType::now().time_since_epoch())
      .count();
}

class SystemMonitor final : public Monitor {
 public:
  void Lock() override { mutex_.lock(); }
  void Unlock() override { mutex_.unlock(); }
  void NotifyAll() override { changed_.notify_all(); }

  bool Wait(Instant deadline) override {
    std::unique_lock<std::mutex> lock(mutex_, std::adopt_lock);
    bool in_time = true;
    if (deadline == Instant::Never()) {
      changed_.wait(lock);  // NOLINT(bugprone-spuriously-wake-up-functions): the caller loops
    } else {
      const std::chrono::steady_clock::time_point until(std::chrono::nanoseconds(deadline.ns));
      // NOLINTNEXTLINE(bugprone-spuriously-wake-up-functions)
      in_time = changed_.wait_until(lock, until) == std::cv_status::no_timeout;
    }
    lock.release();
    return in_time;
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
};

class ThreadTask final : public Task {
 public:
  ThreadTask(const char* name, std::function<void()> function)
      : thread_([name, run = std::move(function)] {
          pthread_setname_np(pthread_self(), name);
          run();
        }) {}
  ~ThreadTask() override { thread_.join(); }
  ThreadTask(const ThreadTask&) = delete;
  ThreadTask& operator=(const ThreadTask&) = delete;

 private:
  std::thread thread_;
};

class OperatingSystem final : public Environment {
 public:
  Instant Now() override { return {NanosecondsOf<std::chrono::steady_clock>()}; }
  Duration UnixTime() override { return {NanosecondsOf<std::chrono::system_clock>()}; }

  std::uint64_t RandomNumber() override {
    std::random_device device;
    const std::uint64_t high = device();
    return high << 32 | device();
  }

  std::unique_ptr<Monitor> NewMonitor() override { return std::make_unique<SystemMonitor>(); }

  std::unique_ptr<Task> Spawn(const char* name, std::function<void()> function) override {
    return std::make_unique<ThreadTask>(name, std::move(function));
  }
};

}  // namespace

Environment& SystemEnvironment() {
  static auto* const environment = new OperatingSystem();
  return *environment;
}

}  // namespace lockstep::net
