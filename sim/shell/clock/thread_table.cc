#include "sim/shell/clock/thread_table.h"

#include <utility>

namespace lockstep::sim {

TracedThread& ThreadTable::Add(Tracee tracee, bool is_command) {
  processes_.insert(tracee.process());
  ++busy_;
  threads_.push_back({.tracee = std::move(tracee), .is_command = is_command});
  by_id_[threads_.back().tracee.id()] = std::prev(threads_.end());
  return threads_.back();
}

bool ThreadTable::Remove(pid_t id) {
  const auto entry = by_id_.extract(id);
  if (!entry.empty()) {
    SetState(*entry.mapped(), TracedThread::State::kStopped);
    threads_.erase(entry.mapped());
  }
  return !entry.empty();
}

void ThreadTable::Promote(pid_t id, pid_t process) {
  if (id != process && by_id_.contains(id)) {
    Remove(process);
    by_id_[process] = by_id_.extract(id).mapped();
    by_id_[process]->tracee = Tracee(process, process);
  }
}

void ThreadTable::SetState(TracedThread& thread, TracedThread::State state) {
  constexpr auto kBusy = TracedThread::State::kBusy;
  busy_ += (state == kBusy ? 1 : 0) - (thread.state == kBusy ? 1 : 0);
  thread.state = state;
}

TracedThread* ThreadTable::Find(pid_t id) {
  const auto found = by_id_.find(id);
  return found != by_id_.end() ? &*found->second : nullptr;
}

}  // namespace lockstep::sim
