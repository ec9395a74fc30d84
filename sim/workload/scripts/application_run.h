// Runs the actions of an Application (sim/application.h), owns their clients, and checks its invariants.

#ifndef LOCKSTEP_SIM_WORKLOAD_SCRIPTS_APPLICATION_RUN_H_
#define LOCKSTEP_SIM_WORKLOAD_SCRIPTS_APPLICATION_RUN_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "net/client.h"
#include "sim/application.h"
#include "sim/base/violation.h"
#include "sim/report/proof.h"
#include "sim/trace/trace.h"
#include "sim/workload/user/user.h"

namespace lockstep::sim {

// The plan begins after this time even if the setup action still runs: it may need the network to be healed.
inline constexpr Duration kSetupWaitMax = Seconds(60);

// What an application did in one run, or in several.
struct ApplicationCounts {
  std::map<std::string, std::uint64_t> actions;  // begun
  std::map<std::string, std::uint64_t> probes;
  story::OperationCounts calls;  // unary RPCs: each attempt counts
  std::uint64_t revisions = 0;   // that changed a key, outside the setup and final actions

  void Add(const ApplicationCounts& other);
};

// A period in which a client's calls failed or were slow. Times are those of the plan.
struct ClientOutage {
  std::uint64_t client = 0;
  std::int64_t from_ms = 0;
  std::int64_t to_ms = 0;
};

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

  // A phase is the setup action or the final action. Returns the operation to perform, which lives until EndPhase().
  const PlannedOperation& BeginPhase(const std::string& action);
  void EndPhase();
  bool is_in_phase() const { return phase_.has_value(); }
  // The plan's times count from now on.
  void BeginPlan() { plan_delay_ = world_.scheduler.now() - SimTime{}; }
  SimTime plan_time() const { return world_.scheduler.now() - plan_delay_; }

  const ApplicationCounts& counts() const { return counts_; }
  const std::vector<ClientOutage>& outages() const { return outages_; }

 private:
  template <class Interface>
  class Context;
  class CommittedAt;
  class Task;
  class Transport;
  // The first attempt to send a command.
  struct Sent {
    std::uint64_t client = 0;
    SimTime at;
    bool is_executed = false;
  };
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
  void AddOutage(std::uint64_t client, SimTime since);
  // Adds the newly committed commands of the state machine to the trace, with their responses.
  void TraceCommands();

  UserWorld& world_;
  Trace& trace_;
  const Application& application_;
  ApplicationCounts counts_;
  std::vector<ClientOutage> outages_;
  std::optional<PlannedOperation> phase_;
  bool awaits_final_action_;
  Duration plan_delay_;
  // These are filled only while the run is traced.
  std::map<std::pair<std::uint64_t, std::uint64_t>, Sent> sent_;  // by session and sequence
  Index traced_;
  story::ProofCandidates notes_;
  story::ProofCandidates commands_;
  story::ProofCandidates revisions_;

  std::map<std::size_t, std::uint64_t> restarts_;
  std::map<std::size_t, std::unique_ptr<net::Client>> clients_;
  std::vector<std::unique_ptr<net::Client>> killed_clients_;
  const std::unique_ptr<Workload> workload_;  // after the clients, which it may use
  std::map<std::uint64_t, Running> running_;  // by call number, so the first is due first
  std::size_t checked_changes_ = 0;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_SCRIPTS_APPLICATION_RUN_H_
