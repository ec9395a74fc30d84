#include "sim/check/membership/member_responses.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"

namespace lockstep::sim {
namespace {

// Ignores addresses, because a node also reports those from its own settings.
bool IsSameMember(const v1::Member& reported, const raft::Membership& /*all*/,
                  const std::pair<const NodeId, raft::Member>& committed) {
  const auto& [id, member] = committed;
  return reported.node_id() == id.value &&
         (reported.standing() == v1::Member::VOTER) == member.voter &&
         (reported.standing() == v1::Member::LEARNER) == member.learner &&
         reported.promote() == member.promote && reported.replaces() == member.replaces.value &&
         reported.priority() == member.priority &&
         reported.incarnation() == member.incarnation.value;
}

bool IsSameMember(const etcdserverpb::Member& reported, const raft::Membership& all,
                  const std::pair<const NodeId, raft::Member>& committed) {
  const auto& [id, member] = committed;
  return reported.id() == raft::PublicIdOf(all, id) &&
         reported.islearner() == (member.learner && !member.promote) &&
         reported.peerurls_size() == 1 && reported.peerurls(0) == "http://" + member.peer_address;
}

template <class Members>
bool ListsMembers(const Members& reported, const raft::Membership& committed) {
  return std::ranges::equal(reported, committed.members, [&](const auto& one, const auto& other) {
    return IsSameMember(one, committed, other);
  });
}

}  // namespace

MemberResponses::MemberResponses(const Judge& judge, std::string request, Condition is_done)
    : judge_(judge),
      request_(std::move(request)),
      is_done_(std::move(is_done)),
      begun_at_(judge.canonical().last_index()),
      begun_with_(judge.committed_membership()) {}

void MemberResponses::Succeeded(const v1::MembersResponse& response) const {
  const auto named = absl::c_find_if(judge_.configurations(), [&](const raft::MembershipAt& each) {
    return each.index > begun_at_ && each.index.value == response.membership_index();
  });
  if (named == judge_.configurations().end()) {
    Fail("names index ", response.membership_index(),
         ", but no configuration was committed at that index since the request began at index ",
         begun_at_);
  }
  if (!ListsMembers(response.members(), named->membership)) {
    Fail("lists ", response.members_size(), " members for index ", named->index,
         ", but they differ from the configuration committed there (",
         raft::ToText(named->membership), ")");
  }
  if (!is_done_(named->membership)) {
    Fail("reports success, but the configuration at index ", named->index, " (",
         raft::ToText(named->membership), ") lacks the requested change");
  }
}

// These responses name no entry, and a request that changes nothing succeeds.
void MemberResponses::Succeeded(
    const google::protobuf::RepeatedPtrField<etcdserverpb::Member>& members) const {
  if (absl::c_none_of(judge_.configurations(), [&](const raft::MembershipAt& each) {
        return ListsMembers(members, each.membership) && is_done_(each.membership);
      })) {
    Fail("reports success with ", members.size(),
         " members, but no committed configuration has both these members and the "
         "requested change");
  }
}

// A leader that was deposed may still respond, so any committed configuration counts.
void MemberResponses::Failed(const net::CallStatus& status, std::uint64_t public_id) const {
  using Code = absl::StatusCode;
  const auto explains = [&](const raft::Membership& members) {
    const NodeId id = raft::NodeOfPublicId(members, public_id);
    const raft::Member* const member = members.Find(id);
    if (status.text.ends_with("member not found")) {
      return status.code == Code::kNotFound && member == nullptr;
    }
    if (absl::StrContains(status.text, "can only promote a learner member")) {
      return status.code == Code::kFailedPrecondition && member != nullptr &&
             member->learner == status.text.ends_with("in sync with leader");
    }
    if (status.text.ends_with("not enough started members")) {
      return status.code == Code::kUnknown && members.IsVoter(id);
    }
    if (status.text.ends_with("unhealthy cluster") || status.text.ends_with("no leader")) {
      return status.code == Code::kUnavailable;
    }
    return status.code != Code::kNotFound && status.code != Code::kInvalidArgument &&
           status.code != Code::kInternal;
  };
  if (!explains(begun_with_) &&
      absl::c_none_of(judge_.configurations(),
                      [&](const raft::MembershipAt& each) { return explains(each.membership); })) {
    Fail("is ", absl::StatusCodeToString(status.code), " (", status.text,
         "), which no committed configuration explains");
  }
}

}  // namespace lockstep::sim
