#include "sim/workload/member_client.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <variant>

#include "core/raft/node.h"
#include "net/proto/cluster.pb.h"
#include "net/proto/etcd/rpc.pb.h"
#include "net/status.h"
#include "server/node/rpc/method_table.h"
#include "sim/base/violation.h"
#include "sim/machine/node_services.h"

namespace lockstep::sim {
namespace {

using raft::Membership;

constexpr char kNativeClusterService[] = "/lockstep.v1.Cluster/";
constexpr char kEtcdClusterService[] = "/etcdserverpb.Cluster/";

std::string DescribeChange(const std::string& method, NodeId id) {
  return method + " of node " + std::to_string(id.value);
}

// Whether repeating the request would not help.
bool IsFinal(absl::StatusCode code) {
  return code == absl::StatusCode::kInvalidArgument || code == absl::StatusCode::kNotFound;
}

bool IsVoter(const Membership& members, NodeId id) {
  return members.Find(id) != nullptr && members.Find(id)->voter;
}

}  // namespace

MemberClient::MemberClient(const UserWorld& world, Process& process, const Random& random,
                           std::function<bool()> should_retry)
    : world_(world),
      process_(process),
      transport_(world.calls, process, {}, world.recorder),
      random_(random),
      should_retry_(std::move(should_retry)) {}

bool MemberClient::DrawEtcd() {
  return random_.Chance(static_cast<std::uint64_t>(world_.plan.settings.member_api_etcd_permille),
                        1000);
}

void MemberClient::Remove(NodeId id) {
  const auto is_removed = [id](const Membership& members) { return members.IsRemoved(id); };
  if (DrawEtcd()) {
    return ChangeAsEtcd<pb::MemberRemoveResponse>("MemberRemove", pb::MemberRemoveRequest(), id,
                                                  is_removed);
  }
  v1::LeaveClusterRequest request;
  request.set_node_id(id.value);
  Change("LeaveCluster", request, id, is_removed);
}

void MemberClient::Promote(NodeId id) {
  const auto is_voter = [id](const Membership& members) { return IsVoter(members, id); };
  if (DrawEtcd()) {
    return ChangeAsEtcd<pb::MemberPromoteResponse>("MemberPromote", pb::MemberPromoteRequest(), id,
                                                   is_voter);
  }
  v1::PromoteRequest request;
  request.set_node_id(id.value);
  Change("Promote", request, id, is_voter);
}

void MemberClient::Replace(NodeId leaving, NodeId id) {
  v1::ReplaceRequest request;
  request.set_leaving_id(leaving.value);
  request.set_node_id(id.value);
  Change("Replace", request, id, [leaving, id](const Membership& members) {
    return IsVoter(members, id) && members.IsRemoved(leaving);
  });
}

void MemberClient::Demote(NodeId id) {
  v1::DemoteRequest request;
  request.set_node_id(id.value);
  Change("Demote", request, id, [id](const Membership& members) {
    return members.Find(id) != nullptr && members.Find(id)->learner && !members.Find(id)->promote;
  });
}

void MemberClient::SetPriority(NodeId id, bool clears) {
  v1::UpdateMemberRequest request;
  request.set_node_id(id.value);
  request.set_priority(static_cast<std::uint32_t>(1 + random_.Below(4)));
  const raft::Member* const listed = world_.judge.committed_membership().Find(id);
  if (clears || (listed != nullptr && listed->priority != 0 && random_.Chance(1, 4))) {
    request.set_priority(0);
  }
  // Send only addresses that will not change again, because the request may arrive late.
  const SimNode* const machine = FindNode(world_.nodes, id);
  if (machine != nullptr && machine->has_started() && !machine->flags().etcd.has_value() &&
      random_.Chance(1, 2)) {
    request.set_client_address(machine->addresses().client.ToString());
  }
  if (machine != nullptr && machine->has_moved() && random_.Chance(1, 2)) {
    request.set_peer_address(machine->addresses().peer.ToString());
  }
  Change("UpdateMember", request, id, [id, request](const Membership& members) {
    const raft::Member* const member = members.Find(id);
    return member != nullptr && member->priority == request.priority() &&
           (!request.has_client_address() || member->client_address == request.client_address()) &&
           (!request.has_peer_address() || member->peer_address == request.peer_address());
  });
}

void MemberClient::TransferLeadership(NodeId id) {
  net::CallResult result;
  if (DrawEtcd()) {
    pb::MoveLeaderRequest request;
    request.set_targetid(PublicId(id));
    result = Call(methods::kMoveLeader.path, request,
                  [&](const net::CallStatus&) { request.set_targetid(PublicId(id)); });
  } else {
    v1::TransferLeadershipRequest request;
    request.set_node_id(id.value);
    result = Call(std::string(kNativeClusterService) + "TransferLeadership", request);
    if (result.status.ok() && id != NodeId() &&
        ParseAs<v1::TransferLeadershipResponse>(result.response).node_id() != id.value) {
      throw Violation(
          "membership-change",
          "the response to " + DescribeChange("TransferLeadership", id) + " names another node",
          transport_.LastCall());
    }
  }
  if (result.status.ok()) {
    world_.probes.Count(Probe::kLeadershipTransferred);
  }
}

bool MemberClient::TryAdd(const std::string& peer_address) {
  pb::MemberAddRequest request;
  request.add_peerurls("http://" + peer_address);
  request.set_islearner(random_.Chance(1, 3));
  std::uint64_t added = 0;  // from the response
  const MemberResponses responses(
      world_.judge, "MemberAdd of " + peer_address, [&](const Membership& members) {
        const raft::Member* const member = members.Find(raft::NodeOfPublicId(members, added));
        return member != nullptr && member->peer_address == peer_address && member->learner &&
               member->promote != request.islearner();
      });
  const net::CallResult result = CallOnce(std::string(kEtcdClusterService) + "MemberAdd", request);
  if (!result.status.ok()) {
    return false;
  }
  const auto response = ParseAs<pb::MemberAddResponse>(result.response);
  added = response.member().id();
  responses.Succeeded(response.members());
  if (!response.member().name().empty()) {
    throw Violation("membership-change",
                    "the response to MemberAdd of " + peer_address + " names member " +
                        std::to_string(response.member().id()) + " '" + response.member().name() +
                        "'",
                    transport_.LastCall());
  }
  world_.probes.Count(Probe::kMembershipChangedAsEtcd);
  return true;
}

void MemberClient::SetPeerUrl(NodeId id, const std::string& peer_address) {
  pb::MemberUpdateRequest request;
  request.add_peerurls("http://" + peer_address);
  ChangeAsEtcd<pb::MemberUpdateResponse>(
      "MemberUpdate", request, id, [&](const Membership& members) {
        return members.Find(id) != nullptr && members.Find(id)->peer_address == peer_address;
      });
}

void MemberClient::SendBadUrls(NodeId id) {
  const std::vector<std::vector<std::string>> bad = {
      {}, {"10.0.1.1:2380"}, {"https://10.0.1.1:2380"}, {"http://10.0.1.1:2380", "10.0.1.2:2380"}};
  const std::vector<std::string>& urls = bad[random_.Below(bad.size())];
  net::CallResult result;
  if (random_.Chance(1, 2)) {
    pb::MemberAddRequest request;
    request.mutable_peerurls()->Add(urls.begin(), urls.end());
    result = CallOnce(std::string(kEtcdClusterService) + "MemberAdd", request);
  } else {
    pb::MemberUpdateRequest request;
    request.set_id(PublicId(id));
    request.mutable_peerurls()->Add(urls.begin(), urls.end());
    result = CallOnce(std::string(kEtcdClusterService) + "MemberUpdate", request);
  }
  if (result.status.ok()) {
    throw Violation("membership-change", "invalid peer URLs were accepted", transport_.LastCall());
  }
}

void MemberClient::Reshape(std::uint64_t group) {
  for (; should_retry_(); Pause()) {
    const SimNode* const machine = PickMachine();
    if (machine == nullptr) {
      continue;
    }
    raft::MembershipChange change;
    for (const auto& [id, member] : machine->replica().node().membership().membership.members) {
      const SimNode* const host = FindNode(world_.nodes, id);
      const bool is_to_vote = host != nullptr && (group >> (host->number().value - 1) & 1) != 0;
      if (is_to_vote != member.voter) {
        change.standings.push_back(
            {id, is_to_vote ? raft::Standing::kVoter : raft::Standing::kLearner});
      }
    }
    const Duration timeout = Microseconds(world_.plan.settings.attempt_timeout_us);
    const auto reply = std::make_shared<std::optional<server::ReplyResult>>();
    machine->services().context().dispatcher->Submit(
        change, PrivilegedCredentials(world_.plan.settings), machine->LocalTime() + timeout,
        [reply](server::ReplyResult result, const MemoryHold&) { *reply = std::move(result); });
    for (const Instant end = process_.Now() + timeout;
         !reply->has_value() && process_.Now() < end;) {
      Pause();
    }
    if (!reply->has_value()) {
      continue;
    }
    if (std::holds_alternative<MembershipChanged>(**reply)) {
      return world_.probes.Count(Probe::kMembershipChanged);
    }
    if (const auto* refusal = std::get_if<Refusal>(&**reply)) {
      if (refusal->reason == Reason::kInvalid) {
        return world_.probes.Count(Probe::kMembershipChangeInvalid);
      }
      leader_ = refusal->leader;
    }
  }
}

void MemberClient::Pause() {
  process_.Sleep(Microseconds(1 + world_.plan.settings.election_timeout_us / 4));
}

const SimNode* MemberClient::PickMachine() {
  std::vector<const SimNode*> running;
  for (const std::unique_ptr<SimNode>& node : world_.nodes) {
    if (node->running() && !node->ran_standalone() &&
        (node->id() == leader_ || world_.liveness.IsTarget(node->number()))) {
      running.push_back(node.get());
    }
  }
  const NodeId leader = std::exchange(leader_, NodeId());
  const auto found =
      std::ranges::find_if(running, [leader](const SimNode* node) { return node->id() == leader; });
  if (found != running.end()) {
    return *found;
  }
  return running.empty() ? nullptr : running[random_.Below(running.size())];
}

net::CallResult MemberClient::CallOnce(const std::string& method,
                                       const google::protobuf::MessageLite& request) {
  const SimNode* const machine = PickMachine();
  if (machine == nullptr) {
    return {{.code = absl::StatusCode::kUnavailable, .was_sent = false}};
  }
  net::CallResult result = transport_.Call(
      machine->addresses().client.ToString(), method, request.SerializeAsString(),
      {.deadline = process_.Now() + Microseconds(world_.plan.settings.attempt_timeout_us)});
  if (!result.status.ok()) {
    const net::Error error = net::ErrorOf(result.status);
    leader_ = error.leader;
    if (error.kind == net::ErrorKind::kNotReady) {
      world_.probes.Count(Probe::kMembershipChangeRefused);
    }
  }
  return result;
}

net::CallResult MemberClient::Call(const std::string& method,
                                   const google::protobuf::MessageLite& request,
                                   const std::function<void(const net::CallStatus&)>& check_error) {
  while (true) {
    net::CallResult result = CallOnce(method, request);
    if (!result.status.ok() && check_error != nullptr) {
      check_error(result.status);
    }
    if (IsFinal(result.status.code)) {
      world_.probes.Count(Probe::kMembershipChangeInvalid);
    }
    if (result.status.ok() || IsFinal(result.status.code) || !should_retry_()) {
      return result;
    }
    Pause();
  }
}

void MemberClient::Change(const std::string& method, const google::protobuf::MessageLite& request,
                          NodeId id, MemberResponses::Condition is_done) {
  const MemberResponses responses(world_.judge, DescribeChange(method, id), std::move(is_done));
  if (const net::CallResult result = Call(kNativeClusterService + method, request);
      result.status.ok()) {
    responses.Succeeded(ParseAs<v1::MembersResponse>(result.response));
    world_.probes.Count(Probe::kMembershipChanged);
  }
}

std::uint64_t MemberClient::PublicId(NodeId id) const {
  return raft::PublicIdOf(world_.judge.committed_membership(), id);
}

template <class Response, class Request>
void MemberClient::ChangeAsEtcd(const std::string& method, Request request, NodeId id,
                                MemberResponses::Condition is_done) {
  const MemberResponses responses(world_.judge, DescribeChange(method, id), std::move(is_done));
  net::CallResult result;
  do {  // the IDs change when the cluster gets its origin
    request.set_id(PublicId(id));
    result = Call(kEtcdClusterService + method, request,
                  [&](const net::CallStatus& status) { responses.Failed(status, request.id()); });
  } while (!result.status.ok() && request.id() != PublicId(id));
  if (result.status.ok()) {
    responses.Succeeded(ParseAs<Response>(result.response).members());
    world_.probes.Count(Probe::kMembershipChangedAsEtcd);
  }
}

}  // namespace lockstep::sim
