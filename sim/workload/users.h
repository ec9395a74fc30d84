// All users of a world. Each client of the plan has a process, in which its users run (user.h).

#ifndef LOCKSTEP_SIM_WORKLOAD_USERS_H_
#define LOCKSTEP_SIM_WORKLOAD_USERS_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "sim/workload/scripts/application_run.h"
#include "sim/workload/user.h"

namespace lockstep::sim {

class Users {
 public:
  // REQUIRES: everything named outlives this.
  Users(UserWorld& world, Trace& trace, const Random& random);
  ~Users();
  Users(const Users&) = delete;
  Users& operator=(const Users&) = delete;

  // The time of this operation of the plan has come.
  void Begin(const PlannedOperation& operation);

  // ---- Faults of one client. Pauses nest.
  void Pause(std::size_t client);
  void Resume(std::size_t client);
  void StepWallClock(std::size_t client, Duration by);
  // Its process is killed, and another one starts.
  void Restart(std::size_t client);

  // Describes a lasting watch that has not got an event up to `revision`; empty if there is none.
  std::string DescribeLateWatch(Revision revision) const;
  void EndWatches() { watchers_.Kill(); }

  // Whether every other script has ended.
  bool idle() const;
  // When the last one ended.
  SimTime idle_since() const { return idle_since_; }

  // To be called after each event. Throws Violation if an invariant of the application is broken.
  void Check() {
    if (application_.has_value()) {
      CheckApplication();
    }
  }
  // The same at the end; and if a put that was refused has been executed, or one of the library twice.
  void CheckEnd();

 private:
  struct Client {
    std::unique_ptr<Process> process;
    int pauses = 0;
    Duration wall_clock_error;
    std::size_t scripts = 0;  // that have begun and not ended
  };

  void StartProcess(Client& client);
  void Kill(std::size_t client);
  void CheckApplication();

  UserWorld& world_;
  const Random random_;
  Process watchers_;  // runs the scripts that last until EndWatches()
  std::uint64_t processes_ = 0;
  SimTime idle_since_;
  std::vector<Client> clients_;
  std::vector<std::unique_ptr<Process>> killed_;  // in a run with an application
  std::optional<ApplicationRun> application_;     // last: it uses the processes
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_USERS_H_
