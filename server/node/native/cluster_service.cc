#include "server/node/native/cluster_service.h"

#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "core/assert.h"
#include "net/cluster_codec.h"
#include "net/error.h"
#include "server/node/native/call.h"
#include "server/node/native/node_status.h"

namespace lockstep::server {
namespace {

void Encode(const ServiceContext& node, const MembershipChanged& changed,
            v1::MembersResponse* response) {
  response->set_cluster_id(node.settings->cluster_id().value);
  response->set_membership_index(changed.membership.index.value);
  response->set_leader_id(node.settings->node_id.value);
  AddMembers(node, changed.membership.membership, response->mutable_members());
}

void Encode(const ServiceContext& node, const MembershipChanged& changed,
            v1::JoinClusterResponse* response) {
  response->set_cluster_id(node.settings->cluster_id().value);
  response->set_node_id(changed.added.value);
  response->set_origin(changed.membership.membership.origin.value);
}

void Encode(const ServiceContext&, const LeadershipTransferred& moved,
            v1::TransferLeadershipResponse* response) {
  response->set_node_id(moved.target.value);
}

void Encode(const ServiceContext& node, const BackupStatus& status, v1::BackupStatus* response) {
  response->set_directory(node.settings->backup_dir);
  response->set_interval_ns(status.interval.ns);
  response->set_error(status.error);
  if (status.newest) {
    response->set_age_ns(status.age.ns);
    response->set_file(status.newest->name);
    response->set_revision(status.newest->revision.value);
  }
}

// Operators' calls are rare, and ask the file system: they never hold up the data's.
class OperatorCall : public NodeCall {
 public:
  bool takes_long() const override { return true; }
};

// A call whose answer, if the replica serves it, is a `Result`.
template <class Result, class Response>
class AskingCall final : public OperatorCall {
 public:
  void Complete() override {
    if (!reply) {
      return;  // it has failed before the replica had it
    }
    if (const auto error = ErrorOf(*node, *reply)) {
      Fail(*error);
      return;
    }
    const auto* result = std::get_if<Result>(&*reply);
    CORE_ASSERT(result != nullptr);
    Response response;
    Encode(*node, *result, &response);
    Succeed(response);
  }

  std::optional<ReplyResult> reply;
};

// A call that is answered with what the replica says of itself.
template <class Response>
class LookingCall final : public OperatorCall {
 public:
  void Complete() override {
    if (!found) {
      Fail(net::ShuttingDownError());
      return;
    }
    Response response;
    if constexpr (std::is_same_v<Response, v1::StatusResponse>) {
      response = DescribeNode(*node, *found);
      if (const std::optional<BackupStatus> backup = backups->status()) {
        Encode(*node, *backup, response.mutable_backup());
      }
    } else {
      Encode(*node, MembershipChanged{.membership = found->membership, .added = {}}, &response);
      response.set_leader_id(found->leader.value);
    }
    Succeed(response);
  }

  const BackupScheduler* backups = nullptr;
  std::optional<lockstep::Status> found;
};

template <class Response>
rpc::Method Look(const ServiceContext* node, const BackupScheduler* backups, Method method) {
  using Kind = LookingCall<Response>;
  return rpc::Unary<Kind>([node, backups, method](std::unique_ptr<Kind> call) {
    call->node = node;
    call->backups = backups;
    call->method = method;
    node->dispatcher->GetStatus([waiting = call.release()](const lockstep::Status* status) {
      std::unique_ptr<Kind> answered(waiting);
      if (status != nullptr) {
        answered->found = *status;
      }
      rpc::Call::Return(std::move(answered));
    });
  });
}

// A method that hands what `decode` makes of its request to the replica.
template <class Result, class Request, class Response, class Decode>
rpc::Method Ask(const ServiceContext* node, Method method, Decode decode) {
  using Kind = AskingCall<Result, Response>;
  return rpc::Unary<Kind>([node, method, decode](std::unique_ptr<Kind> call) {
    call->node = node;
    call->method = method;
    Request request;
    if (!request.ParseFromString(call->request)) {
      call->Fail(net::InvalidError("the request is not a valid message for this method"));
      rpc::Call::Return(std::move(call));
      return;
    }
    auto body = decode(request);
    if (!body.ok()) {
      call->Fail(net::InvalidError(std::string(body.status().message())));
      rpc::Call::Return(std::move(call));
      return;
    }
    const Instant deadline = DeadlineOf(*call);
    kv::Credentials credentials = std::move(call->credentials);
    node->dispatcher->Submit(*std::move(body), std::move(credentials), deadline,
                             [waiting = call.release()](ReplyResult reply, ResponseBudget::Hold) {
                               std::unique_ptr<Kind> answered(waiting);
                               answered->reply = std::move(reply);
                               rpc::Call::Return(std::move(answered));
                             });
  });
}

template <class Request, class Response = v1::MembersResponse>
rpc::Method ChangeMembers(const ServiceContext* node, Method method) {
  return Ask<MembershipChanged, Request, Response>(
      node, method, [](const Request& request) { return net::DecodeChange(request); });
}

}  // namespace

rpc::Methods ClusterMethods(const ServiceContext* node, const BackupScheduler* backups) {
  const auto take_in =
      [node](const v1::JoinClusterRequest& request) -> absl::StatusOr<raft::MembershipChange> {
    const ClusterId cluster = node->settings->cluster_id();
    if (ClusterId{request.cluster_id()} != cluster) {
      return absl::InvalidArgumentError(absl::StrCat(
          "this is cluster ", cluster.value, ", named '", node->settings->cluster_name,
          "', and not ", request.cluster_id(), "; check cluster-name of the joining node"));
    }
    return net::DecodeChange(request);
  };
  const std::pair<const char*, rpc::Method> methods[] = {
      {"Status", Look<v1::StatusResponse>(node, backups, Method::kStatus)},
      {"Members", Look<v1::MembersResponse>(node, backups, Method::kMembers)},
      {"JoinCluster", Ask<MembershipChanged, v1::JoinClusterRequest, v1::JoinClusterResponse>(
                          node, Method::kJoinCluster, take_in)},
      {"LeaveCluster", ChangeMembers<v1::LeaveClusterRequest>(node, Method::kLeaveCluster)},
      {"Promote", ChangeMembers<v1::PromoteRequest>(node, Method::kPromote)},
      {"Demote", ChangeMembers<v1::DemoteRequest>(node, Method::kDemote)},
      {"Replace", ChangeMembers<v1::ReplaceRequest>(node, Method::kReplace)},
      {"UpdateMember", ChangeMembers<v1::UpdateMemberRequest>(node, Method::kUpdateMember)},
      {"TransferLeadership",
       Ask<LeadershipTransferred, v1::TransferLeadershipRequest, v1::TransferLeadershipResponse>(
           node, Method::kTransferLeadership, &net::DecodeTransfer)},
  };
  rpc::Methods served;
  for (const auto& [name, method] : methods) {
    served[absl::StrCat("/lockstep.v1.Cluster/", name)] = method;
  }
  return served;
}

}  // namespace lockstep::server
