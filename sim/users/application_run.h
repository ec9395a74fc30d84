// The part of a run that is an application's (sim/application.h): its actions, their clients, and its invariants.

#ifndef LOCKSTEP_SIM_USERS_APPLICATION_RUN_H_
#define LOCKSTEP_SIM_USERS_APPLICATION_RUN_H_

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
#include "sim/users/user.h"

namespace lockstep::sim {

// Functions throw Violation.
class ApplicationRun {
 public:
  // REQUIRES: the plan has an application; everything named outlives this.
  ApplicationRun(UserWorld& world, RpcNetwork& calls, Trace& trace);

  // To be called by a task of the operation's process.
  void Perform(const PlannedOperation& operation, Process& process);
  // Its process was killed, and is about to be destroyed.
  void ForgetClient(std::size_t client) { clients_.erase(client); }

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
  const std::unique_ptr<Workload> workload_;
  std::map<std::size_t, std::unique_ptr<net::Client>> clients_;
  std::map<std::uint64_t, Running>
      running_;                      // by the number of their call, so the first is due first
  std::deque<std::uint64_t> notes_;  // the latest
  std::size_t checked_changes_ = 0;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_USERS_APPLICATION_RUN_H_
