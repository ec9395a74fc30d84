#include "server/node/etcd/member_service.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/raft/membership_change.h"
#include "server/node/base/address.h"
#include "server/node/base/contact.h"
#include "server/node/etcd/call.h"
#include "server/node/etcd/errors.h"
#include "storage/status.h"

namespace lockstep::server::etcd {
namespace {

using absl::StatusCode;
using google::protobuf::RepeatedPtrField;
using raft::Membership;

std::string UrlOf(const std::string& address, bool is_encrypted) {
  return (is_encrypted ? "https://" : "http://") + address;
}

// A member that was added but never started has no name. etcd's tools recognize it by that.
void EncodeContact(const ServiceContext& node, NodeId id, const raft::Member& member,
                   pb::Member* out) {
  if (const std::optional<Contact> contact = ParseContact(member.client_address)) {
    out->set_name(contact->name);
    for (const std::string& url : contact->urls) {
      out->add_clienturls(url);
    }
  } else if (!member.learner || member.incarnation != Incarnation()) {
    out->set_name(absl::StrCat("node", id.value));
    if (const std::string address = node.directory->ClientAddressOf(id); !address.empty()) {
      out->add_clienturls(UrlOf(address, node.settings->clients_use_tls()));
    }
  }
}

void EncodeMembers(const ServiceContext& node, const Membership& membership,
                   RepeatedPtrField<pb::Member>* out) {
  for (const auto& [id, member] : membership.members) {
    pb::Member& added = *out->Add();
    added.set_id(id.value);
    added.add_peerurls(
        UrlOf(node.directory->PeerAddressOf(id, member), node.settings->peers_use_tls()));
    EncodeContact(node, id, member, &added);
    // A learner that will be promoted automatically is reported as a voter.
    added.set_islearner(member.learner && !member.promote);
  }
}

template <class Response>
void RespondWithMembers(const MemberChange::Outcome& outcome, UnaryCall& call) {
  if (const auto* error = std::get_if<absl::Status>(&outcome)) {
    return call.Fail(*error);
  }
  Response response;
  if (const auto* members = std::get_if<Membership>(&outcome)) {
    EncodeMembers(call.node, *members, response.mutable_members());
    if constexpr (std::is_same_v<Response, pb::MemberAddResponse>) {
      // IDs only grow, so the new member is the last.
      *response.mutable_member() = *response.members().rbegin();
    }
  } else if (!response.ParseFromString(std::get<LeaderReply>(outcome).message)) {
    return call.Fail(Error(StatusCode::kInternal, "malformed response from the leader"));
  }
  FillHeader(call.node, {}, response.mutable_header());
  call.Succeed(response);
}

absl::Status ServeMemberList(CallPtr& call) {
  pb::MemberListRequest request;
  if (!request.ParseFromString(call->request)) {
    return MalformedRequest();
  }
  const auto respond = [](UnaryCall& done, const lockstep::Status& status) {
    RespondWithMembers<pb::MemberListResponse>(status.membership.membership, done);
  };
  if (!request.linearizable()) {
    RespondFromStatus(call, respond);
    return absl::OkStatus();
  }
  // After a linearizable read, this node has every change that was committed before.
  UnaryCall* const waiting = call.release();
  waiting->node.dispatcher->Submit(
      Read{.keys = {}, .auth = kv::AuthQuery{kv::AuthQuery::Kind::kRequireUser}},
      waiting->credentials, waiting->ReplyDeadline(),
      [waiting, respond](const ReplyResult& reply, const ResponseBudget::Hold&) {
        CallPtr served(waiting);
        if (const std::optional<absl::Status> error = ErrorOf(reply)) {
          ReturnCall(served, [error](UnaryCall& done) { done.Fail(*error); });
        } else {
          RespondFromStatus(served, respond);
        }
      });
  return absl::OkStatus();
}

// ---- Changes

absl::Status Refused(std::string_view text) { return Error(StatusCode::kFailedPrecondition, text); }
absl::Status MemberNotFound() { return Error(StatusCode::kNotFound, "member not found"); }
absl::Status InvalidUrls() { return Invalid("given member URLs are invalid"); }

// Validates `urls` and chooses the peer address for member `target`, which is 0 for a new member.
absl::StatusOr<std::string> ChoosePeerAddress(const ServiceContext& node, const Membership& members,
                                              NodeId target,
                                              const RepeatedPtrField<std::string>& urls) {
  std::vector<Url> valid;
  for (const std::string& url : urls) {
    const absl::StatusOr<Url> parsed = ParseUrl(url);
    if (!parsed.ok() || parsed->address.ToString().size() > raft::kAddressBytesMax) {
      return InvalidUrls();
    }
    // The scheme is not stored: all peers are dialed with TLS, or none.
    if (parsed->is_encrypted && !node.settings->peers_use_tls()) {
      return Invalid("an https peer URL requires peer TLS on all members");
    }
    valid.push_back(*parsed);
  }
  for (const auto& [id, member] : members.members) {
    const std::string taken = node.directory->PeerAddressOf(id, member);
    if (id != target && std::any_of(valid.begin(), valid.end(), [&taken](const Url& url) {
          return url.address.ToString() == taken;
        })) {
      return Refused("Peer URLs already exists");
    }
  }
  if (valid.empty()) {
    return InvalidUrls();
  }
  return ChoosePeerUrl(valid).address.ToString();
}

// The change that a request needs, or nullopt if it needs none.
using Plan = absl::StatusOr<std::optional<raft::MembershipChange>>;

Plan OneStanding(NodeId id, raft::Standing standing) {
  return raft::MembershipChange{.add = {}, .standings = {{id, standing}}, .updates = {}};
}

// A new member does not vote until it has caught up, so that adding it cannot break the quorum. It is then promoted
// automatically, unless it was added as a learner.
Plan PlanOf(const ServiceContext& node, const Membership& members,
            const pb::MemberAddRequest& request) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string address,
                            ChoosePeerAddress(node, members, {}, request.peerurls()));
  const auto learners =
      std::count_if(members.members.begin(), members.members.end(),
                    [](const auto& each) { return each.second.learner && !each.second.promote; });
  if (request.islearner() && node.settings->etcd &&
      static_cast<std::uint64_t>(learners) >= node.settings->etcd->learners_max) {
    return Refused("too many learner members in cluster");
  }
  return raft::MembershipChange{.add = raft::NewMember{.incarnation = {},
                                                       .peer_address = address,
                                                       .client_address = {},
                                                       .promote = !request.islearner()},
                                .standings = {},
                                .updates = {}};
}

Plan PlanOf(const ServiceContext&, const Membership& members,
            const pb::MemberRemoveRequest& request) {
  return members.Find({request.id()}) == nullptr
             ? MemberNotFound()
             : OneStanding({request.id()}, raft::Standing::kNone);
}

Plan PlanOf(const ServiceContext& node, const Membership& members,
            const pb::MemberUpdateRequest& request) {
  const NodeId id{request.id()};
  if (members.Find(id) == nullptr) {
    return MemberNotFound();
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string address,
                            ChoosePeerAddress(node, members, id, request.peerurls()));
  if (address == members.Find(id)->peer_address) {
    return std::nullopt;
  }
  return raft::MembershipChange{
      .add = {}, .standings = {}, .updates = {{.id = id, .peer_address = address}}};
}

Plan PlanOf(const ServiceContext&, const Membership& members,
            const pb::MemberPromoteRequest& request) {
  const raft::Member* const member = members.Find({request.id()});
  if (member == nullptr) {
    return MemberNotFound();
  }
  return member->learner ? OneStanding({request.id()}, raft::Standing::kVoter)
                         : Refused("can only promote a learner member");
}

// Returns the row of a method that changes the membership.
template <class Request, class Response>
Rpc MemberChangeRpc(const char* path, Method metric, MemberChanges* changes, bool is_forwarded) {
  const auto handle = [=](CallPtr& call) {
    Request request;
    if (!request.ParseFromString(call->request)) {
      return MalformedRequest();
    }
    MemberChange change;
    change.plan = [context = &call->node, request](const Membership& members) {
      return PlanOf(*context, members, request);
    };
    change.deadline = call->ReplyDeadline();
    change.waits_until_ready = !std::is_same_v<Request, pb::MemberPromoteRequest>;
    change.credentials = call->credentials;
    change.method = path;
    change.request = call->request;
    change.is_forwarded = is_forwarded;
    change.done = [waiting =
                       std::make_shared<CallPtr>(std::move(call))](MemberChange::Outcome outcome) {
      ReturnCall(*waiting, std::bind_front(&RespondWithMembers<Response>, std::move(outcome)));
    };
    changes->Submit(std::move(change));
    return absl::OkStatus();
  };
  return {path, Access::kRoot, metric, handle, rpc::kSlow};
}

}  // namespace

RpcTable MemberRpcs(MemberChanges* changes, bool for_peers) {
  RpcTable table = {
      MemberChangeRpc<pb::MemberAddRequest, pb::MemberAddResponse>(
          "/etcdserverpb.Cluster/MemberAdd", "JoinCluster", changes, for_peers),
      MemberChangeRpc<pb::MemberRemoveRequest, pb::MemberRemoveResponse>(
          "/etcdserverpb.Cluster/MemberRemove", "LeaveCluster", changes, for_peers),
      MemberChangeRpc<pb::MemberUpdateRequest, pb::MemberUpdateResponse>(
          "/etcdserverpb.Cluster/MemberUpdate", "UpdateMember", changes, for_peers),
      MemberChangeRpc<pb::MemberPromoteRequest, pb::MemberPromoteResponse>(
          "/etcdserverpb.Cluster/MemberPromote", "Promote", changes, for_peers),
  };
  if (!for_peers) {
    table.push_back({"/etcdserverpb.Cluster/MemberList", Access::kUser, "Members", &ServeMemberList,
                     rpc::kSlow});
  }
  return table;
}

}  // namespace lockstep::server::etcd
