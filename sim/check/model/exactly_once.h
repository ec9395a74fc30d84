// What replicas hold and answer is what the committed commands say, each executed exactly once; and
// an answer that says "certainly not done" is never contradicted by the log.

#ifndef LOCKSTEP_SIM_CHECK_MODEL_EXACTLY_ONCE_H_
#define LOCKSTEP_SIM_CHECK_MODEL_EXACTLY_ONCE_H_

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <variant>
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
  void Host(const StateMachineType* type) { reference_.Host(type); }

  // `canonical` has grown, at this time: executes what is new in the reference.
  void Committed(const CanonicalLog& canonical, SimTime now);

  // `node` has applied (before, applied]; its state is `machine`. Throws Violation if a key that
  // was changed, a lease or the length of the history is not as the reference has it.
  void Applied(NodeId node, Index before, const kv::Machine& machine) const;

  // `node` has answered this command. Throws Violation if no committed entry gave that result, or
  // if the command is answered before any such entry is committed.
  void Answered(NodeId node, const kv::Command& command, const kv::CommandResult& result) const;

  // The operation, at this position of the history if it is part of it, was reported as certainly not done. Throws
  // Violation if its command was executed. A command outside a session must be one of a kind.
  void CheckNotExecuted(const kv::Transact& command, std::optional<std::uint64_t> operation) const;

  // What executing this command gave; null if no committed entry has executed it. A command outside
  // a session must be one of a kind.
  const kv::TransactionResult* ResultOf(const kv::Transact& command) const;

  // When that was committed: from then on every linearizable read shows what it did, and none did
  // before. Of commands that were committed together, each has a time of its own, in their order.
  // REQUIRES: ResultOf(command) is not null.
  SimTime TimeOf(const kv::Transact& command) const;

  // The revision that was committed before `time`.
  Revision RevisionBefore(SimTime time) const;

  const Reference& reference() const { return reference_; }

 private:
  // The entry that has executed the command. 0 if there is none.
  Index ExecutionOf(const kv::Transact& command) const;
  void CheckOthers(NodeId node, const kv::Machine& machine) const;
  std::vector<Evidence> AnswerEvidence(NodeId node, const kv::Command& command) const;

  Reference reference_;
  std::vector<SimTime> committed_at_{SimTime{}};  // by index
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_MODEL_EXACTLY_ONCE_H_
