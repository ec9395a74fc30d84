// Time, randomness, concurrency and host names, as deterministic code sees them. Programs pass SystemEnvironment()
// (net/system_environment.h). The simulator passes one whose tasks are coroutines on a virtual clock.
//
// A simulated process can be killed in any wait. The wait then throws, and the task's stack unwinds:
// release resources in destructors. Use catch (...) only in a destructor, around each wait.

#ifndef LOCKSTEP_NET_ENVIRONMENT_H_
#define LOCKSTEP_NET_ENVIRONMENT_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "core/types.h"

namespace lockstep::net {

// A mutex with a condition variable, annotated for clang's -Wthread-safety. Overrides need no annotations.
class ABSL_LOCKABLE Monitor {
 public:
  virtual ~Monitor() = default;

  virtual void Lock() ABSL_EXCLUSIVE_LOCK_FUNCTION() = 0;
  virtual void Unlock() ABSL_UNLOCK_FUNCTION() = 0;
  // Releases the lock until NotifyAll() or `deadline`, and may wake spuriously. Returns false if the deadline has
  // passed.
  virtual bool Wait(Instant deadline) ABSL_EXCLUSIVE_LOCKS_REQUIRED(this) = 0;
  virtual void NotifyAll() = 0;

  // Waits until `condition()` holds or `deadline` has passed, and returns whether it holds. A condition that reads
  // guarded state needs ABSL_EXCLUSIVE_LOCKS_REQUIRED. The body is not analyzed, because clang cannot infer that the
  // lock that the condition names is this one.
  template <class Condition>
  bool Await(Instant deadline, const Condition& condition)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(this) ABSL_NO_THREAD_SAFETY_ANALYSIS {
    while (!condition()) {
      if (!Wait(deadline)) {
        return condition();
      }
    }
    return true;
  }
};

class ABSL_SCOPED_LOCKABLE MonitorLock {
 public:
  explicit MonitorLock(Monitor& monitor) ABSL_EXCLUSIVE_LOCK_FUNCTION(monitor) : monitor_(monitor) {
    monitor_.Lock();
  }
  ~MonitorLock() ABSL_UNLOCK_FUNCTION() { monitor_.Unlock(); }
  MonitorLock(const MonitorLock&) = delete;
  MonitorLock& operator=(const MonitorLock&) = delete;

 private:
  Monitor& monitor_;
};

// A function that runs concurrently. The destructor waits until it has returned.
class Task {
 public:
  virtual ~Task() = default;
};

// Thread-safe.
class Environment {
 public:
  virtual ~Environment() = default;

  // The monotonic clock of all deadlines.
  virtual Instant Now() = 0;
  // Wall-clock time since 1970, for file names and the backup schedule. Safety may not depend on it.
  virtual Duration UnixTime() = 0;
  virtual std::uint64_t RandomNumber() = 0;

  virtual std::unique_ptr<Monitor> NewMonitor() = 0;
  // `name` has at most 15 characters, and static storage duration.
  virtual std::unique_ptr<Task> Spawn(const char* name, std::function<void()> function) = 0;

  // Returns the IP addresses of `host` as text, or none if there is no such name. Blocks until `deadline` at most.
  // Unavailable means that the lookup has failed temporarily. The default knows no names.
  virtual absl::StatusOr<std::vector<std::string>> ResolveHost(const std::string& /*host*/,
                                                               Instant /*deadline*/) {
    return std::vector<std::string>();
  }

  void Sleep(Duration duration) {
    const std::unique_ptr<Monitor> monitor = NewMonitor();
    const MonitorLock lock(*monitor);
    monitor->Await(Now() + duration, [] { return false; });
  }
};

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_ENVIRONMENT_H_
