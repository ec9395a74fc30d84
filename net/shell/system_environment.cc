#include "net/system_environment.h"

#include <netdb.h>
#include <pthread.h>
#include <sys/socket.h>

#include <array>
#include <chrono>
#include <future>
#include <random>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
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

absl::StatusOr<std::vector<std::string>> GetIpAddresses(const std::string& host) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  std::vector<std::string> addresses;
  const int error = getaddrinfo(host.c_str(), nullptr, &hints, &found);
  if (error == EAI_NONAME || error == EAI_NODATA) {
    return addresses;
  }
  if (error != 0) {
    return absl::UnavailableError(absl::StrCat("cannot resolve ", host, ": ", gai_strerror(error)));
  }
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> owner(found, &freeaddrinfo);
  for (const addrinfo* one = found; one != nullptr; one = one->ai_next) {
    std::array<char, NI_MAXHOST> text{};
    if (getnameinfo(one->ai_addr, one->ai_addrlen, text.data(), text.size(), nullptr, 0,
                    NI_NUMERICHOST) == 0) {
      const std::string address = text.data();
      const bool is_mapped_ipv4 =
          address.starts_with("::ffff:") && address.find('.') != std::string::npos;
      addresses.push_back(is_mapped_ipv4 ? address.substr(address.rfind(':') + 1) : address);
    }
  }
  return addresses;
}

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

  // getaddrinfo() has no deadline and cannot be interrupted, so it runs on a thread that is not joined.
  absl::StatusOr<std::vector<std::string>> ResolveHost(const std::string& host,
                                                       Instant deadline) override {
    if (Now() < deadline) {
      std::packaged_task lookup(&GetIpAddresses);
      auto result = lookup.get_future();
      std::thread(std::move(lookup), host).detach();
      const CondVar::Clock::time_point until(std::chrono::nanoseconds(deadline.ns));
      if (result.wait_until(until) == std::future_status::ready) {
        return result.get();
      }
    }
    return absl::UnavailableError(absl::StrCat("cannot resolve ", host, ": timed out"));
  }
};

}  // namespace

Environment& SystemEnvironment() {
  static auto* const environment = new OperatingSystem();
  return *environment;
}

}  // namespace lockstep::net
