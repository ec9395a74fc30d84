// Concurrency helpers that work on any net::Environment, real or simulated.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_TASKS_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_TASKS_H_

#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "core/types.h"
#include "net/environment.h"

namespace lockstep::server {

// A value that one task sets and another waits for, on any net::Environment.
//
// Copies share the value, so that the setter may outlive the waiter. Thread-safe.
template <class Value>
class Promise {
 public:
  explicit Promise(net::Environment& environment)
      : state_(std::make_shared<State>(State{environment.NewMonitor(), std::nullopt})) {}

  void Set(Value value) const {
    const net::MonitorLock lock(*state_->monitor);
    state_->value = std::move(value);
    state_->monitor->NotifyAll();
  }

  // Waits for the value and moves it out. Returns nullopt if it is not set by `deadline`.
  std::optional<Value> Take(Instant deadline) const {
    const net::MonitorLock lock(*state_->monitor);
    state_->monitor->Await(deadline, [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(state_->monitor) {
      return state_->value.has_value();
    });
    return std::exchange(state_->value, std::nullopt);
  }

 private:
  struct State {
    std::unique_ptr<net::Monitor> monitor;
    std::optional<Value> value ABSL_GUARDED_BY(monitor);
  };

  std::shared_ptr<State> state_;
};

// Asks a task to stop, and interrupts its sleep. Thread-safe.
class StopSignal {
 public:
  explicit StopSignal(net::Environment& environment)
      : environment_(environment), monitor_(environment.NewMonitor()) {}

  void Set() {
    const net::MonitorLock lock(*monitor_);
    is_set_ = true;
    monitor_->NotifyAll();
  }
  bool is_set() const {
    const net::MonitorLock lock(*monitor_);
    return is_set_;
  }
  // Returns true after `duration`, or false as soon as the signal is set.
  bool Sleep(Duration duration) {
    const net::MonitorLock lock(*monitor_);
    return !monitor_->Await(environment_.Now() + duration,
                            [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_) { return is_set_; });
  }

 private:
  net::Environment& environment_;
  const std::unique_ptr<net::Monitor> monitor_;
  bool is_set_ ABSL_GUARDED_BY(monitor_) = false;
};

// Calls a function periodically, in a task of its own.
class PeriodicTask {
 public:
  enum class First { kImmediately, kAfterPause };

  // Starts a task called `name`, which waits for `pause` between the end of one call of `act` and the next.
  PeriodicTask(net::Environment& environment, const char* name, Duration pause, First first,
               std::function<void()> act)
      : stop_(environment),
        task_(environment.Spawn(name, [this, pause, first, act = std::move(act)] {
          if (first == First::kImmediately) {
            act();
          }
          while (stop_.Sleep(pause)) {
            act();
          }
        })) {}
  // Waits for the call in progress.
  ~PeriodicTask() { stop_.Set(); }

  PeriodicTask(const PeriodicTask&) = delete;
  PeriodicTask& operator=(const PeriodicTask&) = delete;

 private:
  StopSignal stop_;
  std::unique_ptr<net::Task> task_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_TASKS_H_
