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

void EncodeClusterResponse(const ServiceContext& node, const MembershipChanged& changed,
                           v1::MembersResponse* response) {
  response->set_cluster_id(node.settings->cluster_id().value);
  response->set_membership_index(changed.membership.index.value);
  response->set_leader_id(node.settings->node_id.value);
  AddMembers(node, changed.membership.membership, response->mutable_members());
}

void EncodeClusterResponse(const ServiceContext& node, const MembershipChanged& changed,
                           v1::JoinClusterResponse* response) {
  response->set_cluster_id(node.settings->cluster_id().value);
  response->set_node_id(changed.added.value);
  response->set_origin(changed.membership.membership.origin.value);
}

void EncodeClusterResponse(const ServiceContext&, const LeadershipTransferred& moved,
                           v1::TransferLeadershipResponse* response) {
  response->set_node_id(moved.target.value);
}

void EncodeClusterResponse(const ServiceContext& node, const BackupStatus& status,
                           v1::BackupStatus* response) {
  response->set_directory(node.settings->backup_dir);
  response->set_interval_ns(status.interval.ns);
  response->set_error(status.error);
  if (status.newest) {
    response->set_age_ns(status.age.ns);
    response->set_file(status.newest->name);
    response->set_revision(status.newest->revision.value);
  }
}

// Operator calls are rare and may access the file system, so they must not delay key-value calls.
class OperatorCall : public NodeCall {
 public:
  bool is_slow() const override { return true; }
};

// A call for which the replica returns a `Result` on success.
template <class Result, class Response>
class AdminCall final : public OperatorCall {
 public:
  void Complete() override {
    if (!reply) {
      return;  // the call failed before it was submitted
    }
    if (const auto error = ErrorOf(*node, *reply)) {
      Fail(*error);
      return;
    }
    const auto* result = std::get_if<Result>(&*reply);
    CORE_ASSERT(result != nullptr);
    Response response;
    EncodeClusterResponse(*node, *result, &response);
    Succeed(response);
  }

  std::optional<ReplyResult> reply;
};

// A call whose response is built from the replica's status.
template <class Response>
class StatusCall final : public OperatorCall {
 public:
  void Complete() override {
    if (!replica_status) {
      Fail(net::ShuttingDownError());
      return;
    }
    Response response;
    if constexpr (std::is_same_v<Response, v1::StatusResponse>) {
      response = DescribeNode(*node, *replica_status);
      if (const std::optional<BackupStatus> backup = backups->status()) {
        EncodeClusterResponse(*node, *backup, response.mutable_backup());
      }
    } else {
      EncodeClusterResponse(
          *node, MembershipChanged{.membership = replica_status->membership, .added = {}},
          &response);
      response.set_leader_id(replica_status->leader.value);
    }
    Succeed(response);
  }

  const BackupScheduler* backups = nullptr;
  std::optional<lockstep::Status> replica_status;
};

template <class Response>
rpc::Method StatusMethod(const ServiceContext* node, const BackupScheduler* backups,
                         Method method) {
  using Kind = StatusCall<Response>;
  return rpc::Unary<Kind>([node, backups, method](std::unique_ptr<Kind> call) {
    call->node = node;
    call->backups = backups;
    call->method = method;
    node->dispatcher->GetStatus([waiting = call.release()](const lockstep::Status* status) {
      std::unique_ptr<Kind> served(waiting);
      if (status != nullptr) {
        served->replica_status = *status;
      }
      rpc::Call::Return(std::move(served));
    });
  });
}

// Returns a method that converts its request with `decode`, and submits it to the replica.
template <class Result, class Request, class Response, class Decode>
rpc::Method AdminMethod(const ServiceContext* node, Method method, Decode decode) {
  using Kind = AdminCall<Result, Response>;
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
                               std::unique_ptr<Kind> served(waiting);
                               served->reply = std::move(reply);
                               rpc::Call::Return(std::move(served));
                             });
  });
}

template <class Request, class Response = v1::MembersResponse>
rpc::Method ChangeMembers(const ServiceContext* node, Method method) {
  return AdminMethod<MembershipChanged, Request, Response>(
      node, method, [](const Request& request) { return net::DecodeChange(request); });
}

}  // namespace

rpc::Methods ClusterMethods(const ServiceContext* node, const BackupScheduler* backups) {
  const auto decode_join =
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
      {"Status", StatusMethod<v1::StatusResponse>(node, backups, Method::kStatus)},
      {"Members", StatusMethod<v1::MembersResponse>(node, backups, Method::kMembers)},
      {"JoinCluster",
       AdminMethod<MembershipChanged, v1::JoinClusterRequest, v1::JoinClusterResponse>(
           node, Method::kJoinCluster, decode_join)},
      {"LeaveCluster", ChangeMembers<v1::LeaveClusterRequest>(node, Method::kLeaveCluster)},
      {"Promote", ChangeMembers<v1::PromoteRequest>(node, Method::kPromote)},
      {"Demote", ChangeMembers<v1::DemoteRequest>(node, Method::kDemote)},
      {"Replace", ChangeMembers<v1::ReplaceRequest>(node, Method::kReplace)},
      {"UpdateMember", ChangeMembers<v1::UpdateMemberRequest>(node, Method::kUpdateMember)},
      {"TransferLeadership", AdminMethod<LeadershipTransferred, v1::TransferLeadershipRequest,
                                         v1::TransferLeadershipResponse>(
                                 node, Method::kTransferLeadership, &net::DecodeTransfer)},
  };
  rpc::Methods served;
  for (const auto& [name, method] : methods) {
    served[absl::StrCat("/lockstep.v1.Cluster/", name)] = method;
  }
  return served;
}

}  // namespace lockstep::server
