// A value that one task sets and another waits for, on any net::Environment.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_PROMISE_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_PROMISE_H_

#include <memory>
#include <optional>
#include <utility>

#include "core/types.h"
#include "net/environment.h"

namespace lockstep::server {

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

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_PROMISE_H_
