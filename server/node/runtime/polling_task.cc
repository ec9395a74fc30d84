#include "server/node/runtime/polling_task.h"

#include <utility>

namespace lockstep::server {

void ChangeSignal::Notify() {
  ++count_;
  const net::MonitorLock lock(*monitor_);
  for (PollingTask* const task : tasks_) {
    task->Wake();
  }
}

PollingTask::PollingTask(net::Environment& environment, const char* name, Duration pause,
                         std::vector<ChangeSignal*> signals, Poll poll)
    : environment_(environment), signals_(std::move(signals)), monitor_(environment.NewMonitor()) {
  for (ChangeSignal* const signal : signals_) {
    const net::MonitorLock lock(*signal->monitor_);
    signal->tasks_.push_back(this);
  }
  task_ = environment.Spawn(name, [this, pause, poll = std::move(poll)] { Run(pause, poll); });
}

PollingTask::~PollingTask() {
  for (ChangeSignal* const signal : signals_) {
    const net::MonitorLock lock(*signal->monitor_);
    std::erase(signal->tasks_, this);
  }
  const net::MonitorLock lock(*monitor_);
  is_stopping_ = true;
  monitor_->NotifyAll();
}

void PollingTask::Wake() {
  if (is_signaled_.exchange(true)) {
    return;
  }
  const net::MonitorLock lock(*monitor_);
  if (awaits_signal_) {
    monitor_->NotifyAll();
  }
}

void PollingTask::Run(Duration pause, const Poll& poll) {
  while (true) {
    const bool was_signaled = is_signaled_.exchange(false);
    const Instant due = poll();
    const Instant earliest = environment_.Now() + pause;
    const net::MonitorLock lock(*monitor_);
    // After one signal, expect another: waiting for it and then for the end of the pause would take two wake-ups.
    if (!was_signaled && due > earliest) {
      awaits_signal_ = true;
      monitor_->Await(due, [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_) {
        return is_stopping_ || is_signaled_;
      });
      awaits_signal_ = false;
    }
    if (is_stopping_ || (environment_.Now() < earliest &&
                         monitor_->Await(earliest, [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(
                                                       monitor_) { return is_stopping_; }))) {
      return;
    }
  }
}

}  // namespace lockstep::server
