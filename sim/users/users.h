// All users of a world. Each client of the plan has a process, in which its users run (user.h).

#ifndef LOCKSTEP_SIM_USERS_USERS_H_
#define LOCKSTEP_SIM_USERS_USERS_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "sim/users/user.h"

namespace lockstep::sim {

class Users {
 public:
  // REQUIRES: everything named outlives this.
  Users(UserWorld world, Scheduler& scheduler, RpcNetwork& calls, const Random& random);

  // The time of this operation of the plan has come.
  void Begin(const PlannedOperation& operation);

  // ---- Faults of one client. Pauses nest.
  void Pause(std::size_t client);
  void Resume(std::size_t client);
  // Its process is killed, and another one starts.
  void Restart(std::size_t client);

  // Whether every script has ended.
  bool idle() const;
  // When the last one ended.
  SimTime idle_since() const { return idle_since_; }

  // Throws Violation if a put that was refused has been executed, or one of the library twice.
  void CheckEnd() const;

 private:
  struct Client {
    std::unique_ptr<Process> process;
    int pauses = 0;
  };

  void StartProcess(Client& client);

  UserWorld world_;
  Scheduler& scheduler_;
  RpcNetwork& calls_;
  const Random random_;
  std::uint64_t users_ = 0;
  std::uint64_t processes_ = 0;
  SimTime idle_since_;
  std::vector<Client> clients_;  // last: their tasks use all else
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_USERS_USERS_H_
