// Runs the workload scripts. Each simulated client has a process, in which each script runs as a User (user.h).

#ifndef LOCKSTEP_SIM_WORKLOAD_USERS_H_
#define LOCKSTEP_SIM_WORKLOAD_USERS_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "sim/workload/scripts/application_run.h"
#include "sim/workload/user/user.h"

namespace lockstep::sim {

class Users {
 public:
  // REQUIRES: all referenced objects outlive this.
  Users(UserWorld& world, Trace& trace, const Random& random);
  ~Users();
  Users(const Users&) = delete;
  Users& operator=(const Users&) = delete;

  // Starts an operation whose planned time has come.
  void Begin(const PlannedOperation& operation);

  // Starts the application's setup action or final action. REQUIRES: idle().
  void BeginPhase(const std::string& action);
  bool is_in_phase() const { return application_.has_value() && application_->is_in_phase(); }
  void BeginPlan() { application_->BeginPlan(); }
  const std::optional<ApplicationRun>& application() const { return application_; }

  // ---- Faults of one client. Pauses nest.
  void Pause(std::size_t client);
  void Resume(std::size_t client);
  void StepWallClock(std::size_t client, Duration by);
  // Kills the client's process and starts a new one, unless it runs the setup action.
  void Restart(std::size_t client);

  // Describes a long-lived watch that is missing an event up to `revision`. Returns an empty string if there is none.
  std::string DescribeLateWatch(Revision revision) const;
  void EndWatches() { watchers_.Kill(); }

  // Whether all scripts have ended, except those that run until EndWatches(). In the liveness phase, these must have
  // made their checks.
  bool idle() const;
  // Returns when the last script ended.
  SimTime idle_since() const { return idle_since_; }

  // Must be called after each event. Throws Violation if an invariant of the application is violated.
  void Check() {
    if (application_.has_value()) {
      CheckApplication();
    }
  }
  // Runs the application's final check. Also throws if a refused put was executed, or a library put executed twice.
  void CheckEnd();

 private:
  struct Client {
    std::unique_ptr<Process> process;
    int pauses = 0;
    Duration wall_clock_error;
    std::size_t scripts = 0;  // number currently running
  };

  void StartProcess(Client& client);
  void StartScript(const PlannedOperation& operation);
  void Kill(std::size_t client);
  void CheckApplication();

  UserWorld& world_;
  const Random random_;
  Process watchers_;  // runs the scripts that last until EndWatches()
  std::uint64_t processes_ = 0;
  SimTime idle_since_;
  std::vector<Client> clients_;
  std::vector<std::unique_ptr<Process>> killed_;  // kept alive for the application
  std::optional<ApplicationRun> application_;     // last: it uses the processes
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_USERS_H_
