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
  enum class First { kAtOnce, kAfterPause };

  // `pause` lies between the end of one call and the next. `name` is the task's.
  PeriodicTask(net::Environment& environment, const char* name, Duration pause, First first,
               std::function<void()> act);
  // Waits for the call in progress.
  ~PeriodicTask();

  PeriodicTask(const PeriodicTask&) = delete;
  PeriodicTask& operator=(const PeriodicTask&) = delete;

 private:
  // False: the task is to stop.
  bool Pause();

  net::Environment& environment_;
  const Duration pause_;
  const std::unique_ptr<net::Monitor> monitor_;
  bool stop_ = false;  // guarded by monitor_
  std::unique_ptr<net::Task> task_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_PERIODIC_TASK_H_
