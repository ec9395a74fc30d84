// State Machine Safety (Raft §3.2, figure 3.2): once any node has committed an entry at an index,
// no node ever commits another one there. Kept over the whole run, also for nodes that are gone.

#ifndef LOCKSTEP_SIM_CHECK_MODEL_CANONICAL_LOG_H_
#define LOCKSTEP_SIM_CHECK_MODEL_CANONICAL_LOG_H_

#include <cstdint>
#include <vector>

#include "core/types.h"
#include "sim/check/model/log_shadow.h"

namespace lockstep::sim {

// The one log that all nodes must agree on: what was committed anywhere, in order.
class CanonicalLog {
 public:
  // Lets the log of a restored cluster begin after `base`, in place of index 0. REQUIRES: it is empty.
  void BeginAfter(raft::LogPosition base) { base_ = base; }

  Index last_index() const { return {base_.index.value + entries_.size()}; }

  // REQUIRES: 1 <= index <= last_index().
  const ShadowEntry& At(Index index) const { return entries_[CountUpTo(index) - 1]; }

  // Of the payloads after `after` up to `last`. REQUIRES: after <= last <= last_index().
  std::uint64_t BytesBetween(Index after, Index last) const {
    return bytes_[CountUpTo(last)] - bytes_[CountUpTo(after)];
  }

  // 0 at index 0. REQUIRES: index <= last_index().
  Term TermAt(Index index) const;

  // The last entry that a leader of `term` or an earlier one has committed. A commit ends with an
  // entry of the term that it was decided in (§3.6.2), and may bring older ones along.
  Index LastCommittedIn(Term term) const;

  // The node that was the first to commit the entry. 0 at index 0. REQUIRES: index <= last_index().
  NodeId FirstToCommit(Index index) const;

  // `node` has committed what `log` holds up to `commit`, and `before` before. Entries beyond
  // last_index() are taken over. Throws Violation if any differs from what was committed before,
  // or if the node has committed what nobody is known to have.
  void Committed(NodeId node, const LogShadow& log, Index before, Index commit);

  // `node` holds state that includes everything up to `position`: from a checkpoint or a snapshot.
  // Throws Violation if that is not a prefix of this log.
  void Covered(NodeId node, raft::LogPosition position) const;

 private:
  std::uint64_t CountUpTo(Index index) const {
    return index <= base_.index ? 0 : index.value - base_.index.value;
  }

  raft::LogPosition base_;
  std::vector<ShadowEntry> entries_;     // after base_
  std::vector<std::uint64_t> bytes_{0};  // up to each index
  std::vector<Term> committed_in_;       // of each entry, the term in which it was decided; rising
  std::vector<NodeId> committed_by_;     // of each entry, the first
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_MODEL_CANONICAL_LOG_H_
