#include "server/node/etcd/member_service.h"

#include <algorithm>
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

namespace lockstep::server::etcd {
namespace {

using absl::StatusCode;
using google::protobuf::RepeatedPtrField;
using raft::Membership;

const char* SchemeOf(bool is_encrypted) { return is_encrypted ? "https://" : "http://"; }

std::string UrlOf(const std::string& address, bool is_encrypted) {
  return SchemeOf(is_encrypted) + address;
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

// A call whose response lists the members.
class MembersCall : public EtcdCall {
 public:
  bool is_slow() const override { return true; }  // rare, and must not delay key-value calls

  absl::StatusOr<Membership> members = absl::UnknownError("");
  std::optional<LeaderReply> leader_reply;  // if set, replaces `members`
};

template <class Response>
class MembersCallOf final : public MembersCall {
 public:
  void Complete() override {
    Response response;
    if (leader_reply && !response.ParseFromString(leader_reply->message)) {
      members = Error(StatusCode::kInternal, "malformed response from the leader");
    } else if (!leader_reply && members.ok()) {
      EncodeMembers(*node, *members, response.mutable_members());
      if constexpr (std::is_same_v<Response, pb::MemberAddResponse>) {
        // IDs only grow, so the new member is the last.
        *response.mutable_member() = *response.members().rbegin();
      }
    }
    if (!members.ok()) {
      Fail(members.status());
      return;
    }
    FillHeader(*node, {}, response.mutable_header());
    Succeed(response);
  }
};

void ReturnMembers(std::unique_ptr<MembersCall> call, absl::StatusOr<Membership> members) {
  call->members = std::move(members);
  rpc::Call::Return(std::move(call));
}

// Calls `use` with this node's view of the membership, on the core thread. `use` must not block.
template <class Use>
void WithMembers(std::unique_ptr<MembersCall> call, Use use) {
  Dispatcher* const dispatcher = call->node->dispatcher;
  dispatcher->GetStatus(
      [waiting = call.release(), use = std::move(use)](const lockstep::Status* status) {
        std::unique_ptr<MembersCall> found(waiting);
        if (status == nullptr) {
          ReturnMembers(std::move(found), ServerStopped());
        } else {
          use(std::move(found), status->membership.membership);
        }
      });
}

// Submits `body`, and calls `next` with the call and the reply, on the core thread.
template <class Next>
void SubmitForCall(std::unique_ptr<MembersCall> call, RequestBody body, Next next) {
  Dispatcher* const dispatcher = call->node->dispatcher;
  const Instant deadline = call->ReplyDeadline();
  kv::Credentials credentials = call->credentials;
  dispatcher->Submit(std::move(body), std::move(credentials), deadline,
                     [waiting = call.release(), next = std::move(next)](
                         ReplyResult reply, const ResponseBudget::Hold&) {
                       next(std::unique_ptr<MembersCall>(waiting), std::move(reply));
                     });
}

void ListMembers(std::unique_ptr<MembersCall> call, const pb::MemberListRequest& request) {
  const auto respond = [](std::unique_ptr<MembersCall> pending, const Membership& members) {
    ReturnMembers(std::move(pending), members);
  };
  if (!request.linearizable()) {
    WithMembers(std::move(call), respond);
    return;
  }
  // After a linearizable read, this node has every change that was committed before.
  SubmitForCall(std::move(call),
                Read{.keys = {}, .auth = kv::AuthQuery{kv::AuthQuery::Kind::kRequireUser}},
                [respond](std::unique_ptr<MembersCall> pending, const ReplyResult& reply) {
                  if (const std::optional<absl::Status> error = ErrorOf(reply)) {
                    ReturnMembers(std::move(pending), *error);
                  } else {
                    WithMembers(std::move(pending), respond);
                  }
                });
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
  const auto address = ChoosePeerAddress(node, members, {}, request.peerurls());
  if (!address.ok()) {
    return address.status();
  }
  const auto learners =
      std::count_if(members.members.begin(), members.members.end(),
                    [](const auto& each) { return each.second.learner && !each.second.promote; });
  if (request.islearner() && node.settings->etcd &&
      static_cast<std::uint64_t>(learners) >= node.settings->etcd->learners_max) {
    return Refused("too many learner members in cluster");
  }
  return raft::MembershipChange{.add = raft::NewMember{.incarnation = {},
                                                       .peer_address = *address,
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
  const auto address = ChoosePeerAddress(node, members, id, request.peerurls());
  if (!address.ok()) {
    return address.status();
  }
  if (*address == members.Find(id)->peer_address) {
    return std::nullopt;
  }
  return raft::MembershipChange{
      .add = {}, .standings = {}, .updates = {{.id = id, .peer_address = *address}}};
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

template <class Request, class Response, class Serve>
rpc::Method MembersMethod(const ServiceContext* node, Method method, Serve serve) {
  using Kind = MembersCallOf<Response>;
  return rpc::Unary<Kind>([node, method, serve](std::unique_ptr<Kind> call) {
    call->node = node;
    call->method = method;
    Request request;
    if (request.ParseFromString(call->request)) {
      serve(std::move(call), request);
    } else {
      ReturnMembers(std::move(call), MalformedRequest());
    }
  });
}

// Registers the methods that change the membership.
struct ChangeRegistrar {
  MemberChanges* changes;
  bool for_peers;
  rpc::Methods* methods;

  template <class Request, class Response>
  void Add(const char* name, Method method) const {
    const ServiceContext* const node = &changes->node();
    const std::string path = absl::StrCat("/etcdserverpb.Cluster/", name);
    (*methods)[path] = MembersMethod<Request, Response>(
        node, method,
        [path, changes = changes, is_forwarded = for_peers](std::unique_ptr<MembersCall> call,
                                                            const Request& request) {
          MemberChange change;
          change.plan = [context = call->node, request](const Membership& members) {
            return PlanOf(*context, members, request);
          };
          change.deadline = call->ReplyDeadline();
          change.waits_until_ready = !std::is_same_v<Request, pb::MemberPromoteRequest>;
          change.credentials = call->credentials;
          change.method = path;
          change.request = call->request;
          change.is_forwarded = is_forwarded;
          change.done = [waiting = std::make_shared<std::unique_ptr<MembersCall>>(std::move(call))](
                            MemberChange::Outcome outcome) {
            std::unique_ptr<MembersCall> served = std::move(*waiting);
            if (auto* error = std::get_if<absl::Status>(&outcome)) {
              served->members = std::move(*error);
            } else if (auto* members = std::get_if<Membership>(&outcome)) {
              served->members = std::move(*members);
            } else {
              served->members = Membership();
              served->leader_reply = std::get<LeaderReply>(std::move(outcome));
            }
            rpc::Call::Return(std::move(served));
          };
          changes->Submit(std::move(change));
        });
  }
};

}  // namespace

void AddMemberChanges(MemberChanges* changes, bool for_peers, rpc::Methods* methods) {
  const ChangeRegistrar registrar{changes, for_peers, methods};
  registrar.Add<pb::MemberAddRequest, pb::MemberAddResponse>("MemberAdd", Method::kJoinCluster);
  registrar.Add<pb::MemberRemoveRequest, pb::MemberRemoveResponse>("MemberRemove",
                                                                   Method::kLeaveCluster);
  registrar.Add<pb::MemberUpdateRequest, pb::MemberUpdateResponse>("MemberUpdate",
                                                                   Method::kUpdateMember);
  registrar.Add<pb::MemberPromoteRequest, pb::MemberPromoteResponse>("MemberPromote",
                                                                     Method::kPromote);
}

void AddMember(MemberChanges* changes, rpc::Methods* methods) {
  (*methods)["/etcdserverpb.Cluster/MemberList"] =
      MembersMethod<pb::MemberListRequest, pb::MemberListResponse>(&changes->node(),
                                                                   Method::kMembers, &ListMembers);
  AddMemberChanges(changes, /*for_peers=*/false, methods);
}

}  // namespace lockstep::server::etcd
