#include "net/system_environment.h"

#include <pthread.h>

#include <chrono>
#include <random>
#include <thread>
#include <utility>

#include "net/shell/mutex.h"

namespace lockstep::net {
namespace {

template <class ClockType>
std::int64_t NanosecondsOf() {
  return std::chrono::duration_cast<std::chrono::nanoseconds>(ClockType::now().time_since_epoch())
      .count();
}

class SystemMonitor final : public Monitor {
 public:
  void Lock() override ABSL_EXCLUSIVE_LOCK_FUNCTION(mutex_) { mutex_.Lock(); }
  void Unlock() override ABSL_UNLOCK_FUNCTION(mutex_) { mutex_.Unlock(); }
  void NotifyAll() override { changed_.NotifyAll(); }

  bool Wait(Instant deadline) override ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (deadline == Instant::Never()) {
      changed_.Wait(mutex_);
      return true;
    }
    const CondVar::Clock::time_point until(std::chrono::nanoseconds(deadline.ns));
    return changed_.WaitUntil(mutex_, until);
  }

 private:
  Mutex mutex_;
  CondVar changed_;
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
