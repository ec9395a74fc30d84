// The part of a run that is an application's (sim/application.h): its actions, their clients, and its invariants.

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

// Functions throw Violation.
class ApplicationRun {
 public:
  // REQUIRES: the plan has an application; everything named outlives this.
  ApplicationRun(UserWorld& world, RpcNetwork& calls, Trace& trace);

  // To be called by a task of the operation's process.
  void Perform(const PlannedOperation& operation, Process& process);
  // Its process was killed. That must outlive this, for the workload may keep objects that use it.
  void Killed(std::size_t client);

  // To be called after each event.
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
  // Calls the user's code. `who` names it, and `evidence` is what a failure would be about.
  void Call(const std::string& who, std::vector<Evidence> evidence,
            const std::function<void()>& code) const;
  void CheckTimeouts() const;

  UserWorld& world_;
  RpcNetwork& calls_;
  Trace& trace_;
  const Application& application_;
  std::map<std::size_t, std::uint64_t> restarts_;
  std::map<std::size_t, std::unique_ptr<net::Client>> clients_;
  std::vector<std::unique_ptr<net::Client>> killed_clients_;
  const std::unique_ptr<Workload> workload_;  // after the clients, which it may use
  std::map<std::uint64_t, Running>
      running_;                      // by the number of their call, so the first is due first
  std::deque<std::uint64_t> notes_;  // the latest
  std::size_t checked_changes_ = 0;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_SCRIPTS_APPLICATION_RUN_H_
