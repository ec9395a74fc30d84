// The configurations of a node's log: the last one counts from the moment it is appended, and
// counts no more when its entry is truncated (§4.1). With what others have said of theirs.

#ifndef LOCKSTEP_CORE_RAFT_MEMBERSHIP_HISTORY_H_
#define LOCKSTEP_CORE_RAFT_MEMBERSHIP_HISTORY_H_

#include <cstddef>
#include <deque>

#include "core/raft/membership.h"
#include "core/raft/membership_claims.h"
#include "core/types.h"

namespace lockstep::raft {

class MembershipHistory {
 public:
  // `first` was in force when everything up to some committed index was applied.
  explicit MembershipHistory(MembershipAt first) : history_{std::move(first)} {}

  const MembershipAt& latest() const { return history_.back(); }
  // The one in force when everything up to `index` is applied. REQUIRES: not before the first.
  const MembershipAt& At(Index index) const;

  // An index that is committed, also if a restarted node has not been told so: a leader appends a configuration
  // only after the previous one is committed (§4.1).
  Index implied_commit_index() const {
    return history_[history_.size() - (history_.size() > 1 ? 2 : 1)].index;
  }

  // Whether `node` votes in any that may be in force: the one at the last index of ForgetBefore(),
  // or a later one.
  bool MayVote(NodeId node) const;
  // Whether it votes in all of these, and nobody else in any.
  bool IsOnlyVoter(NodeId node) const;

  // REQUIRES: next.index > latest().index.
  void Append(MembershipAt next);
  // Forgets those of entries from `index` on. True if there were any.
  // REQUIRES: the first one stays.
  bool TruncateFrom(Index index);
  // Nobody will ask for what was before `index` is applied.
  void ForgetBefore(Index index);

  // Beside the log: what others say.
  MembershipClaims& claims() { return claims_; }
  const MembershipClaims& claims() const { return claims_; }

  std::size_t size() const { return history_.size(); }

 private:
  std::deque<MembershipAt> history_;  // by index, rising; never empty
  MembershipClaims claims_;
};

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_MEMBERSHIP_HISTORY_H_
