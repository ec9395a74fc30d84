#include "core/raft/membership_history.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"

namespace lockstep::raft {

const MembershipAt& MembershipHistory::At(Index index) const {
  auto each = history_.rbegin();
  while (each->index > index) {
    ++each;
    CORE_ASSERT(each != history_.rend());
  }
  return *each;
}

bool MembershipHistory::MayVote(NodeId node) const {
  return std::any_of(history_.begin(), history_.end(),
                     [node](const MembershipAt& each) { return each.membership.IsVoter(node); });
}

bool MembershipHistory::IsOnlyVoter(NodeId node) const {
  return std::all_of(history_.begin(), history_.end(), [node](const MembershipAt& each) {
    const auto& members = each.membership.members;
    return each.membership.IsVoter(node) && std::ranges::all_of(members, [&](const auto& member) {
             return member.first == node || !each.membership.IsVoter(member.first);
           });
  });
}

void MembershipHistory::Append(MembershipAt next) {
  CORE_ASSERT(next.index > latest().index);
  history_.push_back(std::move(next));
}

bool MembershipHistory::TruncateFrom(Index index) {
  bool truncated = false;
  while (history_.size() > 1 && history_.back().index >= index) {
    history_.pop_back();
    truncated = true;
  }
  return truncated;
}

void MembershipHistory::ForgetBefore(Index index) {
  while (history_.size() > 1 && history_[1].index <= index) {
    history_.pop_front();
  }
}

}  // namespace lockstep::raft
