#include "server/node/native/cluster_service.h"

#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "net/cluster_codec.h"
#include "server/node/native/node_status.h"
#include "storage/status.h"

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

absl::Status ServeStatus(const BackupScheduler* backups, CallPtr& call) {
  RespondFromStatus(call, [backups](UnaryCall& done, const Status& status) {
    v1::StatusResponse response = DescribeNode(done.node, status);
    if (const std::optional<BackupStatus> backup = backups->status()) {
      EncodeClusterResponse(done.node, *backup, response.mutable_backup());
    }
    done.Succeed(response);
  });
  return absl::OkStatus();
}

absl::Status ServeMembers(CallPtr& call) {
  RespondFromStatus(call, [](UnaryCall& done, const Status& status) {
    v1::MembersResponse response;
    EncodeClusterResponse(done.node, {.membership = status.membership, .added = {}}, &response);
    response.set_leader_id(status.leader.value);
    done.Succeed(response);
  });
  return absl::OkStatus();
}

auto DecodeClusterRequest(const ServiceContext&, const auto& request) {
  return net::DecodeChange(request);
}

auto DecodeClusterRequest(const ServiceContext&, const v1::TransferLeadershipRequest& request) {
  return net::DecodeTransfer(request);
}

absl::StatusOr<raft::MembershipChange> DecodeClusterRequest(const ServiceContext& node,
                                                            const v1::JoinClusterRequest& request) {
  const ClusterId cluster = node.settings->cluster_id();
  if (ClusterId{request.cluster_id()} != cluster) {
    return absl::InvalidArgumentError(absl::StrCat(
        "this is cluster ", cluster.value, ", named '", node.settings->cluster_name, "', and not ",
        request.cluster_id(), "; check cluster-name of the joining node"));
  }
  return net::DecodeChange(request);
}

// Handles a method for which the replica returns a `Result` on success.
template <class Request, class Response = v1::MembersResponse, class Result = MembershipChanged>
absl::Status ServeChange(CallPtr& call) {
  const ServiceContext& node = call->node;
  Request request;
  if (!request.ParseFromString(call->request)) {
    return absl::InvalidArgumentError("the request is not a valid message for this method");
  }
  LOCKSTEP_ASSIGN_OR_RETURN(auto body, DecodeClusterRequest(node, request));
  const auto respond = [](UnaryCall& done) {
    if (!done.FailIfRefused()) {
      Response response;
      EncodeClusterResponse(done.node, std::get<Result>(*done.reply), &response);
      done.Succeed(response);
    }
  };
  const Instant deadline = call->ReplyDeadline();
  kv::Credentials credentials = std::move(call->credentials);
  node.dispatcher->Submit(std::move(body), std::move(credentials), deadline,
                          ReturnWithReply(call, respond));
  return absl::OkStatus();
}

}  // namespace

RpcTable ClusterRpcs(const BackupScheduler* backups) {
  return {
      {"/lockstep.v1.Cluster/Status", Access::kUser, "Status",
       std::bind_front(&ServeStatus, backups), rpc::kSlow | rpc::kDiagnostic},
      {"/lockstep.v1.Cluster/Members", Access::kUser, "Members", &ServeMembers,
       rpc::kSlow | rpc::kDiagnostic},
      {"/lockstep.v1.Cluster/JoinCluster", Access::kRoot, "JoinCluster",
       &ServeChange<v1::JoinClusterRequest, v1::JoinClusterResponse>, rpc::kSlow},
      {"/lockstep.v1.Cluster/LeaveCluster", Access::kRoot, "LeaveCluster",
       &ServeChange<v1::LeaveClusterRequest>, rpc::kSlow},
      {"/lockstep.v1.Cluster/Promote", Access::kRoot, "Promote", &ServeChange<v1::PromoteRequest>,
       rpc::kSlow},
      {"/lockstep.v1.Cluster/Demote", Access::kRoot, "Demote", &ServeChange<v1::DemoteRequest>,
       rpc::kSlow},
      {"/lockstep.v1.Cluster/Replace", Access::kRoot, "Replace", &ServeChange<v1::ReplaceRequest>,
       rpc::kSlow},
      {"/lockstep.v1.Cluster/UpdateMember", Access::kRoot, "UpdateMember",
       &ServeChange<v1::UpdateMemberRequest>, rpc::kSlow},
      {"/lockstep.v1.Cluster/TransferLeadership", Access::kRoot, "TransferLeadership",
       &ServeChange<v1::TransferLeadershipRequest, v1::TransferLeadershipResponse,
                    LeadershipTransferred>,
       rpc::kSlow},
  };
}

}  // namespace lockstep::server
