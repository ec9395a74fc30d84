// Calls a function periodically, in a task of its own.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_PERIODIC_TASK_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_PERIODIC_TASK_H_

#include <functional>
#include <memory>

#include "core/types.h"
#include "net/environment.h"

namespace lockstep::server {

class PeriodicTask {
 public:
  enum class First { kImmediately, kAfterPause };

  // Starts a task called `name`, which waits for `pause` between the end of one call of `act` and the next.
  PeriodicTask(net::Environment& environment, const char* name, Duration pause, First first,
               std::function<void()> act);
  // Waits for the call in progress.
  ~PeriodicTask();

  PeriodicTask(const PeriodicTask&) = delete;
  PeriodicTask& operator=(const PeriodicTask&) = delete;

 private:
  // Sleeps for the pause. Returns false if the task must stop.
  bool Pause();

  net::Environment& environment_;
  const Duration pause_;
  const std::unique_ptr<net::Monitor> monitor_;
  bool stop_ ABSL_GUARDED_BY(monitor_) = false;
  std::unique_ptr<net::Task> task_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_PERIODIC_TASK_H_
