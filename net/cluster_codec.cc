#include "net/cluster_codec.h"

#include <algorithm>
#include <cstdint>
#include <string>

#include "absl/strings/str_cat.h"
#include "core/base/status_macros.h"

namespace lockstep::net {
namespace {

absl::Status InvalidField(const char* field, const std::string& what) {
  return absl::InvalidArgumentError(absl::StrCat(field, ": ", what));
}

absl::Status CheckId(const char* field, std::uint64_t id) {
  if (id == 0 || id > INT64_MAX) {
    return InvalidField(field, absl::StrCat(id, " is not a valid node ID"));
  }
  return absl::OkStatus();
}

absl::Status CheckAddress(const char* field, const std::string& address) {
  if (address.size() > raft::kAddressBytesMax) {
    return InvalidField(field, absl::StrCat("has ", address.size(), " bytes; at most ",
                                            raft::kAddressBytesMax, " are allowed"));
  }
  if (address.empty()) {
    return InvalidField(field, "is empty");
  }
  return absl::OkStatus();
}

absl::StatusOr<raft::MembershipChange> OneStanding(std::uint64_t id, raft::Standing standing) {
  LOCKSTEP_RETURN_IF_ERROR(CheckId("node_id", id));
  return raft::MembershipChange{.add = {}, .standings = {{{id}, standing}}, .updates = {}};
}

}  // namespace

absl::StatusOr<raft::MembershipChange> DecodeChange(const v1::JoinClusterRequest& request) {
  if (request.incarnation() == 0 || request.incarnation() > INT64_MAX) {
    return InvalidField("incarnation", "must be from 1 to 2^63-1");
  }
  for (const absl::Status& status : {CheckAddress("peer_address", request.peer_address()),
                                     CheckAddress("client_address", request.client_address())}) {
    if (!status.ok()) {
      return status;
    }
  }
  if (request.replaces() != 0) {
    LOCKSTEP_RETURN_IF_ERROR(CheckId("replaces", request.replaces()));
    if (request.stay_learner()) {
      return InvalidField("replaces", "a node that stays a learner cannot replace a member");
    }
  }
  raft::MembershipChange change;
  change.add = raft::NewMember{.incarnation = {request.incarnation()},
                               .peer_address = request.peer_address(),
                               .client_address = request.client_address(),
                               .priority = request.priority(),
                               .promote = !request.stay_learner(),
                               .replaces = {request.replaces()},
                               .keeps_standing = request.keeps_standing(),
                               .rules_known = request.rules_known(),
                               .origin = {request.origin()}};
  return change;
}

absl::StatusOr<raft::MembershipChange> DecodeChange(const v1::LeaveClusterRequest& request) {
  return OneStanding(request.node_id(), raft::Standing::kNone);
}

absl::StatusOr<raft::MembershipChange> DecodeChange(const v1::PromoteRequest& request) {
  return OneStanding(request.node_id(), raft::Standing::kVoter);
}

absl::StatusOr<raft::MembershipChange> DecodeChange(const v1::DemoteRequest& request) {
  return OneStanding(request.node_id(), raft::Standing::kLearner);
}

absl::StatusOr<raft::MembershipChange> DecodeChange(const v1::ReplaceRequest& request) {
  LOCKSTEP_RETURN_IF_ERROR(CheckId("leaving_id", request.leaving_id()));
  absl::StatusOr<raft::MembershipChange> change =
      OneStanding(request.node_id(), raft::Standing::kVoter);
  if (change.ok()) {
    change->standings.push_back({{request.leaving_id()}, raft::Standing::kNone});
  }
  return change;
}

absl::StatusOr<raft::MembershipChange> DecodeChange(const v1::UpdateMemberRequest& request) {
  LOCKSTEP_RETURN_IF_ERROR(CheckId("node_id", request.node_id()));
  raft::MemberUpdate update{.id = {request.node_id()}};
  if (request.has_peer_address()) {
    LOCKSTEP_RETURN_IF_ERROR(CheckAddress("peer_address", request.peer_address()));
    update.peer_address = request.peer_address();
  }
  if (request.has_client_address()) {
    LOCKSTEP_RETURN_IF_ERROR(CheckAddress("client_address", request.client_address()));
    update.client_address = request.client_address();
  }
  if (request.has_priority()) {
    update.priority = request.priority();
  }
  if (update == raft::MemberUpdate{.id = update.id}) {
    return InvalidField("node_id", "the request updates nothing");
  }
  return raft::MembershipChange{.add = {}, .standings = {}, .updates = {update}};
}

absl::StatusOr<TransferLeadership> DecodeTransfer(const v1::TransferLeadershipRequest& request) {
  if (request.node_id() != 0) {
    LOCKSTEP_RETURN_IF_ERROR(CheckId("node_id", request.node_id()));
  }
  return TransferLeadership{{request.node_id()}};
}

void EncodeMember(NodeId id, const raft::Member& member, v1::Member* encoded) {
  encoded->set_node_id(id.value);
  encoded->set_peer_address(member.peer_address);
  encoded->set_client_address(member.client_address);
  encoded->set_standing(member.voter     ? v1::Member::VOTER
                        : member.learner ? v1::Member::LEARNER
                                         : v1::Member::LEAVING);
  encoded->set_promote(member.promote);
  encoded->set_replaces(member.replaces.value);
  encoded->set_priority(member.priority);
  encoded->set_incarnation(member.incarnation.value);
}

}  // namespace lockstep::net
