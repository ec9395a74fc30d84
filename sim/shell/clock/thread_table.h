// The threads that the tracer follows.

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_THREAD_TABLE_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_THREAD_TABLE_H_

#include <set>
#include <unordered_map>

#include "sim/shell/clock/thread.h"

namespace lockstep::sim {

class ThreadTable {
 public:
  // The new thread is busy.
  TracedThread& Add(Tracee tracee, bool is_command);
  // Returns false if there is no such thread.
  bool Remove(pid_t id);
  // Gives thread `id` the ID of its process, as execve() does.
  void Promote(pid_t id, pid_t process);
  void SetState(TracedThread& thread, TracedThread::State state);

  // Returns null if there is none.
  TracedThread* Find(pid_t id);
  TracedThreads& all() { return threads_; }
  bool has_busy() const { return busy_ > 0; }
  // Includes those that have exited.
  bool HasHadProcess(pid_t process) const { return processes_.contains(process); }

 private:
  TracedThreads threads_;
  std::unordered_map<pid_t, TracedThreads::iterator> by_id_;
  std::set<pid_t> processes_;
  int busy_ = 0;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_THREAD_TABLE_H_
