// Runs the actions of an Application (a user's code under test, sim/application.h), owns their clients, and checks its
// invariants.

#ifndef LOCKSTEP_SIM_WORKLOAD_SCRIPTS_APPLICATION_RUN_H_
#define LOCKSTEP_SIM_WORKLOAD_SCRIPTS_APPLICATION_RUN_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "net/client.h"
#include "sim/application.h"
#include "sim/base/violation.h"
#include "sim/trace/trace.h"
#include "sim/workload/user.h"

namespace lockstep::sim {

// Failures are thrown as Violation.
class ApplicationRun {
 public:
  // REQUIRES: the run has an application, and all arguments outlive this.
  ApplicationRun(UserWorld& world, Trace& trace);

  // Must be called from a task of `process`.
  void Perform(const PlannedOperation& operation, Process& process);
  // Reports that the client's process was killed. The process must outlive this: the workload may still refer to it.
  void Killed(std::size_t client);

  // Checks new revisions and timeouts. Must be called after each event.
  void Check();
  void CheckEnd();

 private:
  class Task;
  struct Running {
    const PlannedOperation* operation = nullptr;
    SimTime deadline;
  };

  net::Client& ClientOf(std::size_t client, Process& process);
  void Note(std::uint64_t client, const std::string& text);
  // Calls application code. If it fails, the report names `who` and includes `evidence`.
  void Call(const std::string& who, std::vector<Evidence> evidence,
            const std::function<void()>& code) const;
  void CheckTimeouts() const;

  UserWorld& world_;
  Trace& trace_;
  const Application& application_;
  std::map<std::size_t, std::uint64_t> restarts_;
  std::map<std::size_t, std::unique_ptr<net::Client>> clients_;
  std::vector<std::unique_ptr<net::Client>> killed_clients_;
  const std::unique_ptr<Workload> workload_;  // after the clients, which it may use
  std::map<std::uint64_t, Running> running_;  // by call number, so the first is due first
  std::deque<std::uint64_t> notes_;           // trace IDs of the latest notes
  std::size_t checked_changes_ = 0;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_SCRIPTS_APPLICATION_RUN_H_
