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

// One that was added and that nobody has started yet has no name, which is how tools know it.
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

void Encode(const ServiceContext& node, const Membership& membership,
            RepeatedPtrField<pb::Member>* out) {
  for (const auto& [id, member] : membership.members) {
    pb::Member& added = *out->Add();
    added.set_id(id.value);
    added.add_peerurls(
        UrlOf(node.directory->PeerAddressOf(id, member), node.settings->peers_use_tls()));
    EncodeContact(node, id, member, &added);
    // Who is to be a voter is none of those that somebody has to promote.
    added.set_islearner(member.learner && !member.promote);
  }
}

// A call that is answered with the members.
class MembersCall : public EtcdCall {
 public:
  bool takes_long() const override { return true; }  // it is rare, and never holds up the data's

  absl::StatusOr<Membership> members = absl::UnknownError("");
  std::optional<LeadersAnswer> leaders;  // counts instead, if it is there
};

template <class Response>
class MembersCallOf final : public MembersCall {
 public:
  void Complete() override {
    Response response;
    if (leaders && !response.ParseFromString(leaders->message)) {
      members = Error(StatusCode::kInternal, "malformed response from the leader");
    } else if (!leaders && members.ok()) {
      Encode(*node, *members, response.mutable_members());
      if constexpr (std::is_same_v<Response, pb::MemberAddResponse>) {
        // Numbers only grow.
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

void Answer(std::unique_ptr<MembersCall> call, absl::StatusOr<Membership> members) {
  call->members = std::move(members);
  rpc::Call::Return(std::move(call));
}

// Hands `use` the members that this node knows of. It is called on the core thread, and must not block.
template <class Use>
void WithMembers(std::unique_ptr<MembersCall> call, Use use) {
  Dispatcher* const dispatcher = call->node->dispatcher;
  dispatcher->GetStatus(
      [waiting = call.release(), use = std::move(use)](const lockstep::Status* status) {
        std::unique_ptr<MembersCall> found(waiting);
        if (status == nullptr) {
          Answer(std::move(found), Error(StatusCode::kUnavailable, "server stopped"));
        } else {
          use(std::move(found), status->membership.membership);
        }
      });
}

// Calls `next` with the call and the replica's answer, on the core thread.
template <class Next>
void Submit(std::unique_ptr<MembersCall> call, RequestBody body, Next next) {
  Dispatcher* const dispatcher = call->node->dispatcher;
  const Instant deadline = call->ReplyDeadline();
  kv::Credentials credentials = call->credentials;
  dispatcher->Submit(std::move(body), std::move(credentials), deadline,
                     [waiting = call.release(), next = std::move(next)](
                         ReplyResult reply, const ResponseBudget::Hold&) {
                       next(std::unique_ptr<MembersCall>(waiting), std::move(reply));
                     });
}

void List(std::unique_ptr<MembersCall> call, const pb::MemberListRequest& request) {
  const auto answer = [](std::unique_ptr<MembersCall> asked, const Membership& members) {
    Answer(std::move(asked), members);
  };
  if (!request.linearizable()) {
    WithMembers(std::move(call), answer);
    return;
  }
  // Once this node can answer a read, it has all that was committed before.
  Submit(std::move(call),
         Read{.keys = {}, .auth = kv::AuthQuery{kv::AuthQuery::Kind::kRequireUser}},
         [answer](std::unique_ptr<MembersCall> asked, const ReplyResult& reply) {
           if (const std::optional<absl::Status> error = ErrorOf(reply)) {
             Answer(std::move(asked), *error);
           } else {
             WithMembers(std::move(asked), answer);
           }
         });
}

// ---- Changes

absl::Status Refused(std::string_view text) { return Error(StatusCode::kFailedPrecondition, text); }
absl::Status NoMember() { return Error(StatusCode::kNotFound, "member not found"); }
absl::Status WrongUrls() { return Invalid("given member URLs are invalid"); }

// The peer address for a member that is not there yet (0), or that is to have no other from now on.
absl::StatusOr<std::string> AddressIn(const ServiceContext& node, const Membership& members,
                                      NodeId of, const RepeatedPtrField<std::string>& urls) {
  std::vector<Url> valid;
  for (const std::string& url : urls) {
    const absl::StatusOr<Url> parsed = ParseUrl(url);
    if (!parsed.ok() || parsed->address.ToString().size() > raft::kAddressBytesMax) {
      return WrongUrls();
    }
    // The scheme is not stored: all peers are dialed with TLS, or none.
    if (parsed->is_encrypted && !node.settings->peers_use_tls()) {
      return Invalid("an https peer URL requires peer TLS on all members");
    }
    valid.push_back(*parsed);
  }
  for (const auto& [id, member] : members.members) {
    const std::string taken = node.directory->PeerAddressOf(id, member);
    if (id != of && std::any_of(valid.begin(), valid.end(), [&taken](const Url& url) {
          return url.address.ToString() == taken;
        })) {
      return Refused("Peer URLs already exists");
    }
  }
  if (valid.empty()) {
    return WrongUrls();
  }
  return ChoosePeerUrl(valid).address.ToString();
}

// What a request changes; nullopt if it is so already.
using Plan = absl::StatusOr<std::optional<raft::MembershipChange>>;

Plan OneStanding(NodeId id, raft::Standing standing) {
  return raft::MembershipChange{.add = {}, .standings = {{id, standing}}, .updates = {}};
}

// The new one has no vote until it runs and has caught up, so that it can take no majority away. If it was
// not added as a learner, it becomes a voter then.
Plan PlanOf(const ServiceContext& node, const Membership& members,
            const pb::MemberAddRequest& request) {
  const auto address = AddressIn(node, members, {}, request.peerurls());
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
             ? NoMember()
             : OneStanding({request.id()}, raft::Standing::kNone);
}

Plan PlanOf(const ServiceContext& node, const Membership& members,
            const pb::MemberUpdateRequest& request) {
  const NodeId id{request.id()};
  if (members.Find(id) == nullptr) {
    return NoMember();
  }
  const auto address = AddressIn(node, members, id, request.peerurls());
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
    return NoMember();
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
      Answer(std::move(call), MalformedRequest());
    }
  });
}

// Makes the methods that change members.
struct Changing {
  MemberChanges* changes;
  bool for_members;
  rpc::Methods* methods;

  template <class Request, class Response>
  void Add(const char* name, Method method) const {
    const ServiceContext* const node = &changes->node();
    const std::string path = absl::StrCat("/etcdserverpb.Cluster/", name);
    (*methods)[path] = MembersMethod<Request, Response>(
        node, method,
        [path, changes = changes, is_passed_on = for_members](std::unique_ptr<MembersCall> call,
                                                              const Request& request) {
          MemberChange change;
          change.plan = [context = call->node, request](const Membership& members) {
            return PlanOf(*context, members, request);
          };
          change.deadline = call->ReplyDeadline();
          change.waits = !std::is_same_v<Request, pb::MemberPromoteRequest>;
          change.credentials = call->credentials;
          change.method = path;
          change.request = call->request;
          change.is_passed_on = is_passed_on;
          change.done = [waiting = std::make_shared<std::unique_ptr<MembersCall>>(std::move(call))](
                            MemberChange::Outcome outcome) {
            std::unique_ptr<MembersCall> served = std::move(*waiting);
            if (auto* error = std::get_if<absl::Status>(&outcome)) {
              served->members = std::move(*error);
            } else if (auto* members = std::get_if<Membership>(&outcome)) {
              served->members = std::move(*members);
            } else {
              served->members = Membership();
              served->leaders = std::get<LeadersAnswer>(std::move(outcome));
            }
            rpc::Call::Return(std::move(served));
          };
          changes->Submit(std::move(change));
        });
  }
};

}  // namespace

void AddMemberChanges(MemberChanges* changes, bool for_members, rpc::Methods* methods) {
  const Changing changing{changes, for_members, methods};
  changing.Add<pb::MemberAddRequest, pb::MemberAddResponse>("MemberAdd", Method::kJoinCluster);
  changing.Add<pb::MemberRemoveRequest, pb::MemberRemoveResponse>("MemberRemove",
                                                                  Method::kLeaveCluster);
  changing.Add<pb::MemberUpdateRequest, pb::MemberUpdateResponse>("MemberUpdate",
                                                                  Method::kUpdateMember);
  changing.Add<pb::MemberPromoteRequest, pb::MemberPromoteResponse>("MemberPromote",
                                                                    Method::kPromote);
}

void AddMember(MemberChanges* changes, rpc::Methods* methods) {
  (*methods)["/etcdserverpb.Cluster/MemberList"] =
      MembersMethod<pb::MemberListRequest, pb::MemberListResponse>(&changes->node(),
                                                                   Method::kMembers, &List);
  AddMemberChanges(changes, /*for_members=*/false, methods);
}

}  // namespace lockstep::server::etcd
