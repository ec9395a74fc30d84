// Checks that replicas' data and responses equal the result of executing each committed command exactly once, and that
// a command reported as "certainly not done" is never executed.

#ifndef LOCKSTEP_SIM_CHECK_JUDGE_EXACTLY_ONCE_H_
#define LOCKSTEP_SIM_CHECK_JUDGE_EXACTLY_ONCE_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "core/kv/machine/machine.h"
#include "core/replica.h"
#include "core/types.h"
#include "sim/base/sim_time.h"
#include "sim/base/violation.h"
#include "sim/check/model/canonical_log.h"
#include "sim/check/model/reference.h"

namespace lockstep::sim {

class ExactlyOnce {
 public:
  void SetBounds(const kv::Bounds& bounds) { reference_.SetBounds(bounds); }
  // Sets the user-defined state machine, or null.
  void Host(const StateMachineType* type) { reference_.Host(type); }
  void BeginWith(const kv::Image& image) { reference_.BeginWith(image); }

  // Executes the new entries of `canonical`, committed at `now`, in the reference model.
  void Committed(const CanonicalLog& canonical, SimTime now);

  // Checks `machine` after `node` has applied the entries after `before`. Throws Violation if a changed key, a lease or
  // the compaction revision differs from the reference model.
  void Applied(NodeId node, Index before, const kv::Machine& machine) const;

  // Checks a response of `node`. Throws Violation unless an entry that is already committed gave that result.
  void Responded(NodeId node, const kv::Command& command, const kv::CommandResult& result) const;

  // Throws Violation if `command`, which was reported as certainly not done, was executed. `operation` is its position
  // in the history, if any. A command outside a session must be unique.
  void CheckNotExecuted(const kv::Transact& command, std::optional<std::uint64_t> operation) const;

  // Returns null if no committed entry has executed the command. A command outside a session must be unique.
  const kv::TransactionResult* ResultOf(const kv::Transact& command) const;

  // Returns the commit time of the command, which is its linearization point. Commands that were committed together get
  // distinct times, in log order. REQUIRES: ResultOf(command) is not null.
  SimTime TimeOf(const kv::Transact& command) const;

  // The revision that was committed before `time`.
  Revision RevisionBefore(SimTime time) const;

  const Reference& reference() const { return reference_; }

 private:
  // The entry that has executed the command. 0 if there is none.
  Index ExecutionOf(const kv::Transact& command) const;
  void CheckNonKeyState(NodeId node, const kv::Machine& machine) const;
  std::vector<Evidence> ResponseEvidence(NodeId node, const kv::Command& command) const;

  Reference reference_;
  std::vector<SimTime> committed_at_{SimTime{}};  // by index, from Reference::base()
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_JUDGE_EXACTLY_ONCE_H_
