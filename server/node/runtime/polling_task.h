// Polls a condition only while it may be changing, so that an idle node has no thread that wakes without work.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_POLLING_TASK_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_POLLING_TASK_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "core/types.h"
#include "net/environment.h"

namespace lockstep::server {

class PollingTask;

// Wakes the tasks that poll some state. Thread-safe.
class ChangeSignal {
 public:
  explicit ChangeSignal(net::Environment& environment) : monitor_(environment.NewMonitor()) {}

  // Call it after the change. It does not block, and the caller may hold any lock.
  void Notify();
  // Returns how often Notify() was called.
  std::uint64_t count() const { return count_; }

 private:
  friend class PollingTask;

  const std::unique_ptr<net::Monitor> monitor_;
  std::vector<PollingTask*> tasks_ ABSL_GUARDED_BY(monitor_);
  std::atomic<std::uint64_t> count_ = 0;
};

// Calls a function in a task of its own: at the start, after each signal, and when the function itself asks for it.
// Calls are always at least a pause apart, so a burst of signals costs no more than polling at that rate.
class PollingTask {
 public:
  // Returns the time of the next call, in case no signal comes before. It may be in the past, or Instant::Never().
  using Poll = std::function<Instant()>;

  // Starts a task called `name`. The signals must outlive it.
  PollingTask(net::Environment& environment, const char* name, Duration pause,
              std::vector<ChangeSignal*> signals, Poll poll);
  // Waits for the call in progress.
  ~PollingTask();

  PollingTask(const PollingTask&) = delete;
  PollingTask& operator=(const PollingTask&) = delete;

 private:
  friend class ChangeSignal;

  void Wake();
  void Run(Duration pause, const Poll& poll);

  net::Environment& environment_;
  const std::vector<ChangeSignal*> signals_;
  std::atomic<bool> is_signaled_ = false;  // since the last call began
  const std::unique_ptr<net::Monitor> monitor_;
  bool awaits_signal_ ABSL_GUARDED_BY(monitor_) = false;
  bool is_stopping_ ABSL_GUARDED_BY(monitor_) = false;
  std::unique_ptr<net::Task> task_;  // declared last, because it uses the other members
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_POLLING_TASK_H_
