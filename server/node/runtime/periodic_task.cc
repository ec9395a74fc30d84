#include "server/node/runtime/periodic_task.h"

#include <utility>

namespace lockstep::server {

PeriodicTask::PeriodicTask(net::Environment& environment, const char* name, Duration pause,
                           First first, std::function<void()> act)
    : environment_(environment),
      pause_(pause),
      monitor_(environment.NewMonitor()),
      task_(environment.Spawn(name, [this, first, act = std::move(act)] {
        if (first == First::kImmediately) {
          act();
        }
        while (Pause()) {
          act();
        }
      })) {}

PeriodicTask::~PeriodicTask() {
  const net::MonitorLock lock(*monitor_);
  stop_ = true;
  monitor_->NotifyAll();
}

bool PeriodicTask::Pause() {
  const net::MonitorLock lock(*monitor_);
  return !monitor_->Await(environment_.Now() + pause_,
                          [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_) { return stop_; });
}

}  // namespace lockstep::server
