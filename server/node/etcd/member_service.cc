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
#include "net/transport.h"
#include "server/node/auth/simple_token.h"
#include "server/node/base/address.h"
#include "server/node/base/address_matcher.h"
#include "server/node/base/contact.h"
#include "server/node/etcd/call.h"
#include "server/node/etcd/errors.h"
#include "storage/status.h"

namespace lockstep::server::etcd {
namespace {

using absl::StatusCode;
using google::protobuf::RepeatedPtrField;
using raft::Membership;
using Outcome = MemberChange::Outcome;

// Far more than operators submit concurrently.
constexpr std::size_t kQueuedChangesMax = 100;
constexpr Duration kRetryInterval = Milliseconds(50);
constexpr Duration kStatusTimeout = Seconds(1);

bool RemovesLastVoter(const raft::MembershipChange& change, const raft::Membership& members) {
  return change.standings.size() == 1 && change.standings[0].standing == raft::Standing::kNone &&
         std::ranges::none_of(members.members, [&](const auto& each) {
           return each.second.voter && each.first != change.standings[0].id;
         });
}

std::string UrlOf(const std::string& address, bool is_encrypted) {
  return (is_encrypted ? "https://" : "http://") + address;
}

bool HasOnlyPeerSockets(const Settings& settings) {
  return !settings.peer_urls.empty() &&
         std::ranges::none_of(settings.peer_urls,
                              [](const Url& url) { return url.socket_path.empty(); });
}

// A member that was added but never started has no name. etcd's tools recognize it by that.
void EncodeContact(const ServiceContext& node, NodeId id, const raft::Member& member,
                   pb::Member* out) {
  // Without a leader, this member cannot have published its own yet.
  const std::optional<EtcdModeSettings>& own = node.settings->etcd;
  if (const std::optional<Contact> contact = own && id == node.settings->node_id
                                                 ? Contact{own->name, own->client_urls}
                                                 : ParseContact(member.client_address)) {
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
    added.set_id(raft::PublicIdOf(membership, id));
    added.add_peerurls(
        id == node.settings->node_id && HasOnlyPeerSockets(*node.settings)
            ? node.settings->peer_urls.front().ToString()
            : UrlOf(node.directory->PeerAddressOf(id, member), node.settings->peers_use_tls()));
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
      {.body = Read{.keys = {}, .auth = kv::AuthQuery{kv::AuthQuery::Kind::kRequireUser}},
       .deadline = waiting->ReplyDeadline(),
       .done =
           [waiting, respond](const ReplyResult& reply, const MemoryHold&) {
             CallPtr served(waiting);
             if (const std::optional<absl::Status> error = ErrorOf(reply)) {
               ReturnCall(served, [error](UnaryCall& done) { done.Fail(*error); });
             } else {
               RespondFromStatus(served, respond);
             }
           },
       .waits_for_leader = waiting->metadata.waits_for_leader(),
       .credentials = waiting->credentials});
  return absl::OkStatus();
}

// ---- Changes

absl::Status Refused(std::string_view text) { return Error(StatusCode::kFailedPrecondition, text); }
absl::Status MemberNotFound() { return Error(StatusCode::kNotFound, "member not found"); }
absl::Status Unhealthy() { return Error(StatusCode::kUnavailable, "unhealthy cluster"); }
absl::Status NotInSync() {
  return Refused("can only promote a learner member which is in sync with leader");
}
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
  AddressMatcher matcher(*node.environment, AddressMatcher::kTimeoutWhileRunning);
  for (const auto& [id, member] : members.members) {
    const std::string taken = node.directory->PeerAddressOf(id, member);
    if (id != target && std::any_of(valid.begin(), valid.end(), [&](const Url& url) {
          return matcher.IsSame(url.address.ToString(), taken);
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
  if (HasOnlyPeerSockets(*node.settings)) {
    return Refused(
        "members communicate only over TCP: restart this one with a TCP peer URL, and give that to "
        "'etcdctl member update'");
  }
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
  const NodeId id = raft::NodeOfPublicId(members, request.id());
  return members.Find(id) == nullptr ? MemberNotFound() : OneStanding(id, raft::Standing::kNone);
}

Plan PlanOf(const ServiceContext& node, const Membership& members,
            const pb::MemberUpdateRequest& request) {
  const NodeId id = raft::NodeOfPublicId(members, request.id());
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
  const NodeId id = raft::NodeOfPublicId(members, request.id());
  const raft::Member* const member = members.Find(id);
  if (member == nullptr) {
    return MemberNotFound();
  }
  return member->learner ? OneStanding(id, raft::Standing::kVoter)
                         : Refused("can only promote a learner member");
}

// Binds a method that changes the membership.
template <class Request, class Response>
Rpc MemberChangeRpc(const methods::Row& row, MemberChanges* changes, bool is_forwarded) {
  const auto handle = [=, path = row.path](CallPtr& call) {
    Request request;
    if (!request.ParseFromString(call->request)) {
      return MalformedRequest();
    }
    MemberChange change;
    change.plan = [context = &call->node, request](const Membership& members) {
      return PlanOf(*context, members, request);
    };
    change.deadline = call->ReplyDeadline();
    change.promotes = std::is_same_v<Request, pb::MemberPromoteRequest>;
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
  return {row, handle};
}

}  // namespace

void MemberChanges::Submit(MemberChange change) {
  absl::Status refusal = Error(Reason::kStopping);
  {
    const net::MonitorLock lock(*monitor_);
    if (!stop_ && waiting_.size() < kQueuedChangesMax) {
      waiting_.push_back(std::move(change));
      if (task_ == nullptr) {
        task_ = node_.environment->Spawn("member-changes", [this] {
          while (const std::optional<MemberChange> next = Next()) {
            next->done(Execute(*next));
          }
        });
      }
      monitor_->NotifyAll();
      return;
    }
    if (!stop_) {
      refusal = Error(Reason::kOverloaded);
    }
  }
  change.done(refusal);
}

void MemberChanges::Stop() {
  std::unique_ptr<net::Task> task;
  {
    const net::MonitorLock lock(*monitor_);
    stop_ = true;
    task.swap(task_);
    monitor_->NotifyAll();
  }
  task.reset();  // waits for the task
}

std::optional<MemberChange> MemberChanges::Next() {
  const net::MonitorLock lock(*monitor_);
  monitor_->Await(Instant::Never(), [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_) {
    return stop_ || !waiting_.empty();
  });
  if (waiting_.empty()) {
    return std::nullopt;
  }
  MemberChange change = std::move(waiting_.front());
  waiting_.pop_front();
  return change;
}

Outcome MemberChanges::Execute(const MemberChange& change) {
  absl::Status last_error = Error(Reason::kTimedOut);
  const Instant began = node_.Now();
  while (true) {
    if (std::optional<Outcome> outcome = Try(change, &last_error)) {
      return *std::move(outcome);
    }
    // Retries end early, so that their error reaches the client, or the member that forwarded the change, in time.
    // A refusal leaves half of the time, because some clients repeat the request within the same deadline.
    const bool is_refused = last_error == Unhealthy() || last_error == NotInSync();
    Instant retries_end = began + (change.deadline - began) / 10 * (is_refused ? 5 : 9);
    if (last_error == NotInSync()) {
      // A learner that has the log needs only a few heartbeats to prove that it keeps up.
      retries_end = std::min(retries_end, began + node_.settings->core.raft.election_timeout * 2);
    }
    const net::MonitorLock lock(*monitor_);
    if (monitor_->Await(std::min(node_.Now() + kRetryInterval, retries_end),
                        [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_) { return stop_; })) {
      return Error(Reason::kStopping);
    }
    if (node_.Now() >= retries_end) {
      return last_error;
    }
  }
}

std::optional<Outcome> MemberChanges::Try(const MemberChange& change, absl::Status* last_error) {
  const std::optional<lockstep::Status> status = node_.dispatcher->GetStatusNow(kStatusTimeout);
  if (!status) {
    return std::nullopt;
  }
  if (status->leader == status->id && status->membership.index > status->commit_index) {
    // The response may depend on the members, and an uncommitted change can still be lost.
    *last_error = Unhealthy();
    return std::nullopt;
  }
  if (status->leader == status->id) {
    return TryAsLeader(change, status->membership.membership, last_error);
  }
  if (change.is_forwarded) {
    return NotLeader();
  }
  if (status->leader == NodeId()) {
    *last_error = Error(Reason::kNoLeader);
    return std::nullopt;
  }
  return Forward(change, status->leader, last_error);
}

std::optional<Outcome> MemberChanges::TryAsLeader(const MemberChange& change,
                                                  const raft::Membership& members,
                                                  absl::Status* last_error) {
  const absl::StatusOr<std::optional<raft::MembershipChange>> plan = change.plan(members);
  if (!plan.ok()) {
    return plan.status();
  }
  if (!*plan) {
    return members;
  }
  const ReplyResult reply = node_.dispatcher->Execute(**plan, change.credentials, change.deadline);
  if (const auto* changed = std::get_if<MembershipChanged>(&reply)) {
    return changed->membership.membership;
  }
  const auto* const refusal = std::get_if<Refusal>(&reply);
  if (refusal == nullptr) {
    return *ErrorOf(reply);
  }
  if (IsForAnotherMember(refusal->reason)) {
    *last_error = Error(Reason::kNoLeader);
    return std::nullopt;
  }
  switch (refusal->reason) {
    case Reason::kNotReady:
      if (change.promotes &&
          members.Find((*plan)->standings.front().id)->incarnation == Incarnation()) {
        return NotInSync();  // it has never run
      }
      *last_error = change.promotes ? NotInSync() : Unhealthy();
      return std::nullopt;
    case Reason::kInvalid:
      if (!RemovesLastVoter(**plan, members)) {
        return Error(StatusCode::kFailedPrecondition, refusal->text);  // etcd has no such error
      }
      return Error(StatusCode::kUnknown,
                   "re-configuration failed due to not enough started members");
    default:
      return *ErrorOf(reply);
  }
}

std::optional<Outcome> MemberChanges::Forward(const MemberChange& change, NodeId leader,
                                              absl::Status* last_error) {
  // The listed address is outdated if the leader has moved, and this change may be the one that corrects it.
  const std::vector<PeerLinkStats> links = node_.links();
  const PeerLinkStats* const link = FindLink(links, leader);
  const std::string address =
      link != nullptr && link->connected ? link->address : node_.directory->PeerAddressOf(leader);
  if (address.empty()) {
    *last_error = Error(Reason::kNoLeader);
    return std::nullopt;
  }
  const auto stopped = [this] {
    const net::MonitorLock lock(*monitor_);
    return stop_;
  };
  if (stopped()) {
    return Error(Reason::kStopping);
  }
  if (node_.Now() >= change.deadline) {
    return *last_error;
  }
  // Check the client's permission here, because the leader sees only this member's credentials.
  const ReplyResult checked = node_.dispatcher->Execute(
      Read{.keys = {}, .auth = kv::AuthQuery{kv::AuthQuery::Kind::kRequireRoot}},
      change.credentials, change.deadline);
  if (std::holds_alternative<kv::CommandResult>(checked)) {
    return *ErrorOf(checked);
  }
  net::CallParameters call{.deadline = change.deadline, .cancelled = stopped};
  if (!std::holds_alternative<ReadResult>(checked) || !AddMemberToken(node_, &call)) {
    *last_error = Error(Reason::kNoLeader);
    return std::nullopt;
  }
  net::CallResult result = node_.peer_transport->Call(address, change.method, change.request, call);
  if (result.status.ok()) {
    return LeaderReply{std::move(result.response)};
  }
  const absl::Status error(result.status.code, result.status.text);
  if (!result.status.was_sent || error == NotLeader()) {
    *last_error = Error(Reason::kNoLeader);
    return std::nullopt;  // the leader is gone, or is another member: nothing was changed
  }
  if (error == Error(Reason::kNoCredentials) || error == Error(Reason::kInvalidToken)) {
    // This concerns the member's credentials: authentication was enabled, or its token was revoked, meanwhile.
    *last_error = Error(Reason::kTimedOut);
    return std::nullopt;
  }
  // Without a response the change may have been made, and a retry could make it twice.
  return result.status.text.starts_with(net::kEtcdErrorPrefix)
             ? error
             : Error(StatusCode::kUnavailable,
                     "request timed out, possibly due to connection lost");
}

RpcTable MemberRpcs(MemberChanges* changes, bool for_peers) {
  RpcTable table = {
      MemberChangeRpc<pb::MemberAddRequest, pb::MemberAddResponse>(methods::kMemberAdd, changes,
                                                                   for_peers),
      MemberChangeRpc<pb::MemberRemoveRequest, pb::MemberRemoveResponse>(methods::kMemberRemove,
                                                                         changes, for_peers),
      MemberChangeRpc<pb::MemberUpdateRequest, pb::MemberUpdateResponse>(methods::kMemberUpdate,
                                                                         changes, for_peers),
      MemberChangeRpc<pb::MemberPromoteRequest, pb::MemberPromoteResponse>(methods::kMemberPromote,
                                                                           changes, for_peers),
  };
  if (!for_peers) {
    table.push_back({methods::kMemberList, &ServeMemberList});
  }
  return table;
}

}  // namespace lockstep::server::etcd
