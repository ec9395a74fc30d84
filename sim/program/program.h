// The simulated side of an external program (sim/plan/recording.h). It makes the program's calls as client 0 of the
// simulated network, and begins the faults that wait for its requests. It is deterministic: sim/shell feeds it from
// real sockets, and a replay from the plan.

#ifndef LOCKSTEP_SIM_PROGRAM_PROGRAM_H_
#define LOCKSTEP_SIM_PROGRAM_PROGRAM_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "net/transport.h"
#include "sim/plan/recording.h"
#include "sim/program/clients.h"
#include "sim/program/hints.h"
#include "sim/program/profile.h"
#include "sim/workload/user/user.h"

namespace lockstep::sim {

// The properties that an external program breaks: by failing, and by a hint if those are to fail the run.
inline constexpr char kProgramFailed[] = "command";
inline constexpr char kProgramHint[] = "hint";
// Precedes a test's name at the end of a failure's first line.
inline constexpr char kFirstFailedTest[] = "; the first failed test is ";
// Begins the line of a failure's text that has the command's own message.
inline constexpr char kMessageLine[] = "\nmessage: ";
// The reason for which a fault never began, after `heal` or `settle`.
inline constexpr char kFaultCanceled[] = "heal or settle canceled it";

// A healthy cluster has applied the command of a fault, such as a compaction, after half of this time.
inline constexpr Duration kFaultEffectTime = Milliseconds(10);

// A message for the program, the end of its call, or both.
struct ProgramOutput {
  NodeId node;
  std::uint64_t call = 0;
  std::optional<std::string> response = {};
  std::optional<net::CallStatus> end = {};
};

// The beginning or end of a fault that only the shell can carry out, such as one of a socket. The inputs record its
// effects, so a replay ignores it.
struct ShellFault {
  Fault fault;
  std::size_t number = 0;  // among the run's faults
  bool begins = true;
  NodeId node = {};  // of the request that it has met, at its beginning
  std::uint64_t connection = 0;
};

// The connection that has granted a lease, or sent its latest keep-alive.
struct LeaseHolder {
  std::uint64_t connection = 0;
  std::uint64_t keep_alive_call = 0;  // 0: there was no keep-alive
  SimTime keep_alive_time = {};
};

class Program {
 public:
  // REQUIRES: `world` and `trace` outlive this.
  Program(UserWorld& world, Trace& trace, std::function<void(const Fault&)> begin_fault);
  ~Program();
  Program(const Program&) = delete;
  Program& operator=(const Program&) = delete;

  // Handles an input that belongs to a call. Ignores it if the call has ended.
  void Handle(const ProgramInput& input);
  // Throws Violation if `failure` is not empty, or if there is a hint and the plan says so. Its text includes `warnings`.
  void Exit(const std::string& failure, const std::vector<std::string>& warnings);
  const story::OperationCounts& counts() const { return counts_; }
  const std::vector<SeenRequest>& requests() const { return requests_; }
  // By lease ID. Includes leases that have ended.
  const std::map<std::int64_t, LeaseHolder>& lease_holders() const { return lease_holders_; }
  bool IsOpen(std::uint64_t call) const;
  std::function<void(ProgramOutput)> on_output = [](const ProgramOutput&) {};
  std::function<void(const ShellFault&)> on_shell_fault = [](const ShellFault&) {};

  // Begins `fault` at the request that its trigger names, counted from now. Without a trigger, that is the next write.
  void Arm(const Fault& fault) { armed_.push_back({fault}); }
  void Disarm();
  void Disarm(const Fault& fault);
  // Returns why a fault that has not begun has missed its request, or "" if it was never armed.
  std::string WhyUnused(const Fault& fault) const;
  // Whether the fault with this number has only skipped responses so far.
  bool AwaitsResponse(std::size_t fault) const { return skipping_calls_.contains(fault); }
  // Returns what the program has yet to feel of the fault with this number, or "".
  std::string WhyPending(std::size_t fault, bool has_ended) const;
  // Must be called when any fault begins.
  void FaultBegins(const Fault& fault, const std::string& description);
  // A line for each fault that has begun, with the request that it met, and after Exit() one for each hint.
  const std::vector<std::string>& log() const { return log_; }

  // ---- For sim/faults/program.cc. "The request" has triggered the fault that is beginning; there may be none.

  // `fault` is always a fault's number. These two fail the call at once, or else at Release(*fault).
  void LoseRequest(std::optional<std::size_t> fault);
  void LoseResponse(std::optional<std::size_t> fault, std::uint64_t skip, std::size_t number);
  // Keeps the request from the cluster until Release(fault).
  void HoldRequest(std::size_t fault);
  // Holds each stream on which a keep-alive for `lease` arrives, beginning with the request.
  void WithholdKeepAlives(std::size_t fault, LeaseId lease) { withheld_[fault] = lease; }
  // Fails all open calls, as the loss of their connections does.
  void EndCalls();
  void PassToShell(const Fault& fault, std::size_t number, bool begins);
  // Ends all watch streams, and holds new ones likewise.
  void BreakWatches(std::size_t fault);
  void Release(std::size_t fault);
  void ExpireTokens() { expired_tokens_.merge(tokens_); }
  // Returns the member that gets the request, or 0.
  NodeId member_of_request() const;
  // Returns the lease whose loss the request's client would feel most: that of its oldest key. 0 if there is no lease.
  LeaseId OldestLease() const;
  // Returns the lease that the request names, if that exists, or else OldestLease().
  LeaseId LeaseOfRequest() const;
  // Orders the leases by their oldest keys, and returns the one at `rank`, which starts at 1. 0 if there are fewer.
  LeaseId LeaseOfRank(std::uint64_t rank) const;

 private:
  struct Call;
  struct Armed {
    Fault fault;
    std::uint64_t matches = 0;
    bool is_canceled = false;

    bool has_met_request() const { return matches == fault.request.value_or(RequestTrigger()).nth; }
  };

  void Begin(const ProgramInput& input);
  void Send(Call& call, const std::string& request);
  // Passes the call's inputs to the network, unless a fault holds them.
  void Pump(Call& call);
  // The call's task.
  void Run(Call& call);
  void Deliver(Call& call, std::optional<std::string> response, std::optional<net::CallStatus> end);
  void RecordMessage(const Call& call, const char* what, const std::string& text);
  void EraseSoon(const Call& call);
  RequestInfo Observe(Call& call, const std::string& request);
  // Begins the faults that have waited for this request.
  void BeginTriggeredFaults(Call& call, const RequestInfo& request);
  // False if there is no token or lease for the fault to expire.
  bool HasTarget(const Fault& fault) const;
  void RecordClients();

  UserWorld& world_;
  Trace& trace_;
  const std::function<void(const Fault&)> begin_fault_;
  ProgramClients clients_;
  WriteHints write_hints_;
  WatchHints watch_hints_;
  StuckHints stuck_hints_;
  LeakHints leak_hints_;

  std::vector<Armed> armed_;
  Call* triggering_ = nullptr;
  std::set<std::size_t> watch_holds_;
  std::map<std::size_t, LeaseId> withheld_;  // by fault
  std::map<std::int64_t, LeaseHolder> lease_holders_;
  std::set<std::string> tokens_;
  std::set<std::string> expired_tokens_;

  story::OperationCounts counts_;
  std::vector<SeenRequest> requests_;
  std::uint64_t open_watch_streams_ = 0;
  std::vector<Fault> begun_;
  std::map<std::size_t, std::uint64_t> skipping_calls_;  // by fault number
  std::vector<std::string> log_;
  std::vector<Evidence> triggers_;                        // the calls that have met a fault
  std::uint64_t last_call_ = 0;                           // its number in the trace
  std::map<std::uint64_t, std::unique_ptr<Call>> calls_;  // by ProgramInput::call
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PROGRAM_PROGRAM_H_
