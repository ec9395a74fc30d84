// The models of the services that report on members and administer them. sim/check/membership checks the membership
// changes that can succeed.

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "net/proto/cluster.pb.h"
#include "net/proto/inspect.pb.h"
#include "server/node/rpc/method_table.h"
#include "sim/check/api/step.h"

namespace lockstep::sim {
namespace {
namespace cluster_methods {

// Returns the committed alarms, and the member's own if it reports one and has cause to.
std::set<kv::Alarm> AlarmsOf(const ApiStep& step, std::uint64_t member, bool reports_no_space) {
  std::set<kv::Alarm> alarms = step.after.auth().alarms;
  if (reports_no_space && step.call.may_lack_space) {
    alarms.insert({{member}, kv::Alarm::Type::kNoSpace});
  }
  return alarms;
}

void Status(ApiStep& step, const pb::StatusRequest&, pb::StatusResponse& response) {
  step.is_local = true;
  step.RequireLocalPermission(Need::kUser);
  const pb::StatusResponse& seen = step.Observed(response);
  const bool is_healthy = step.call.leader != NodeId();
  response.set_version(seen.version().starts_with("3.6.") ? seen.version() : "3.6.0");
  response.set_storageversion("3.6.0");
  response.mutable_downgradeinfo();
  response.set_dbsizeinuse(std::max<std::int64_t>(seen.dbsizeinuse(), 1));
  response.set_dbsize(std::max(seen.dbsize(), response.dbsizeinuse()));
  response.set_dbsizequota(std::max<std::int64_t>(seen.dbsizequota(), 1));
  response.set_raftappliedindex(step.after.index.value);
  response.set_raftindex(std::clamp(seen.raftindex(), step.after.index.value,
                                    step.after.reference.last_index().value));
  response.set_raftterm(is_healthy ? seen.header().raft_term() : seen.raftterm());
  response.set_leader(is_healthy ? raft::PublicIdOf(*step.call.members, step.call.leader)
                                 : seen.leader());
  response.set_islearner(is_healthy ? !step.call.members->IsVoter(step.call.member)
                                    : seen.islearner());
  if (response.leader() == 0) {
    response.add_errors("etcdserver: no leader");
  }
  if (const std::string replays = "etcdserver: the member has not replayed its log yet";
      !is_healthy && std::ranges::count(seen.errors(), replays) > 0) {
    response.add_errors(replays);
  }
  const auto text = [](const kv::Alarm& alarm) {
    return absl::StrCat("memberID:", alarm.member.value,
                        " alarm:", pb::AlarmType_Name(static_cast<pb::AlarmType>(alarm.type)), " ");
  };
  const std::uint64_t member = seen.header().member_id();
  const std::string own = text({{member}, kv::Alarm::Type::kNoSpace});
  for (const kv::Alarm& alarm :
       AlarmsOf(step, member, std::ranges::count(seen.errors(), own) > 0)) {
    response.add_errors(text(alarm));
  }
}

void Alarm(ApiStep& step, const pb::AlarmRequest& request, pb::AlarmResponse& response) {
  step.is_local = request.action() == pb::AlarmRequest::GET;
  step.RequireLocalPermission(Need::kUser);
  std::set<kv::Alarm> reported;
  if (step.is_local) {
    const std::uint64_t member = response.header().member_id();
    const auto is_own = [member](const pb::AlarmMember& each) {
      return each.memberid() == member && each.alarm() == pb::NOSPACE;
    };
    reported =
        AlarmsOf(step, member, std::ranges::any_of(step.Observed(response).alarms(), is_own));
  } else {
    step.RequirePermission({{Need::kRoot}});
    if (pb::AlarmRequest::AlarmAction_IsValid(request.action()) &&
        (request.alarm() == pb::NOSPACE || request.alarm() == pb::CORRUPT)) {
      const kv::Alarm alarm{{request.memberid()}, static_cast<kv::Alarm::Type>(request.alarm())};
      const bool raises = request.action() == pb::AlarmRequest::ACTIVATE;
      step.ExpectResult<kv::AlarmSet>();
      step.Expect(step.after.auth().alarms.contains(alarm) == raises, "the alarm has changed");
      if (raises || step.before.auth().alarms.contains(alarm)) {
        reported = {alarm};
      }
    }
  }
  for (const kv::Alarm& alarm : reported) {
    if (const auto type = static_cast<pb::AlarmType>(alarm.type);
        request.alarm() == pb::NONE || request.alarm() == type) {
      pb::AlarmMember& added = *response.add_alarms();
      added.set_memberid(alarm.member.value);
      added.set_alarm(type);
    }
  }
}

void Defragment(ApiStep& step, const pb::DefragmentRequest&, pb::DefragmentResponse& response) {
  step.RequireLocalPermission(Need::kRoot);
  response.clear_header();
}

// Returns the revision that is hashed. The function is unspecified, so the caller compares hashes with each other.
std::int64_t HashAt(ApiStep& step, std::int64_t revision, auto& response) {
  step.may_be_stale = true;
  step.RequireLocalPermission(Need::kRoot);
  step.RequirePermission({{Need::kRead, {"a"}}});
  revision = revision > 0 ? revision : static_cast<std::int64_t>(step.before.revision.value);
  step.RequireReadable(revision);
  response.set_hash(step.Observed(response).hash());
  return revision;
}

void Hash(ApiStep& step, const pb::HashRequest&, pb::HashResponse& response) {
  HashAt(step, 0, response);
}

void HashKV(ApiStep& step, const pb::HashKVRequest& request, pb::HashKVResponse& response) {
  response.set_hash_revision(HashAt(step, request.revision(), response));
  step.AllowLaterHeader(response);
  // Compactions go on during the call.
  const auto reported = [](Revision compacted) {
    return compacted.value <= 1 ? -1 : static_cast<std::int64_t>(compacted.value);
  };
  response.set_compact_revision(std::clamp(step.Observed(response).compact_revision(),
                                           reported(step.before.compacted()),
                                           reported(step.store().compacted())));
}

void Downgrade(ApiStep& step, const pb::DowngradeRequest& request,
               pb::DowngradeResponse& response) {
  step.is_local = true;
  step.RequireLocalPermission(Need::kRoot);
  if (request.action() != pb::DowngradeRequest::CANCEL) {
    const std::string dotted = "." + request.version() + ".";
    const auto numbers = std::ranges::count(dotted, '.') - 1;
    step.Require((numbers == 2 || numbers == 3) && dotted.find("..") == std::string::npos &&
                     dotted.find_first_not_of("0123456789.") == std::string::npos,
                 ApiError::kVersionFormat);
    step.Require(dotted.starts_with(".3.5."), ApiError::kWrongVersion);
    step.Require(request.action() == pb::DowngradeRequest::VALIDATE, ApiError::kNoDowngrade);
  }
  response.set_version("3.6");
}

// sim/world/liveness.cc checks the members' addresses.
void MemberList(ApiStep& step, const pb::MemberListRequest& request,
                pb::MemberListResponse& response) {
  step.is_local = !request.linearizable();
  step.RequireLocalPermission(Need::kUser);
  step.RequirePermission({{Need::kUser}});
  response.mutable_header()->clear_revision();
  *response.mutable_members() = step.Observed(response).members();
  const auto is_same = [&step](const pb::Member& a, const auto& b) {
    return a.id() == raft::PublicIdOf(*step.call.members, b.first) &&
           a.islearner() == (b.second.learner && !b.second.promote) && a.peerurls_size() == 1;
  };
  step.Expect(step.call.members == nullptr ||
                  std::ranges::equal(response.members(), step.call.members->members, is_same),
              "it lists the committed members");
}

void Members(ApiStep& step, const v1::MembersRequest&, v1::MembersResponse& response) {
  step.is_local = true;
  step.RequireLocalPermission(Need::kUser);
  response = step.Observed(response);
  const auto is_same = [](const v1::Member& a, const auto& b) {
    return a.node_id() == b.first.value && (a.standing() == v1::Member::VOTER) == b.second.voter &&
           a.priority() == b.second.priority;
  };
  if (step.call.members != nullptr) {
    response.set_leader_id(step.call.leader.value);
    step.Expect(std::ranges::equal(response.members(), step.call.members->members, is_same),
                "it lists the committed members");
  }
}

// The scripts `library-admin`, `doctor` and `usage` check the contents of these reports.
void Report(ApiStep& step, Need::Kind kind, auto& response) {
  step.RequireLocalPermission(kind);
  response = step.Observed(response);
  if (step.call.leader != NodeId()) {
    response.set_node_id(step.call.member.value);
  }
}

void NodeStatus(ApiStep& step, const v1::StatusRequest&, v1::StatusResponse& response) {
  step.is_local = true;
  Report(step, Need::kUser, response);
}

void GetUsage(ApiStep& step, const v1::UsageRequest& request, v1::UsageResponse& response) {
  Report(step, Need::kRoot, response);
  step.Require(request.limit() <= 1000, ApiError::kInvalid);
}

void GetActivity(ApiStep& step, const v1::ActivityRequest&, v1::ActivityResponse& response) {
  Report(step, Need::kRoot, response);
}

// ---- Changes that are invalid or name no member

void MoveLeader(ApiStep& step, const pb::MoveLeaderRequest& request, pb::MoveLeaderResponse&) {
  step.RequireLocalPermission(Need::kRoot);
  if (request.targetid() != 0) {
    step.RequireLeader();
  }
  step.Require(false, ApiError::kBadTransferee);
}

template <class Request, class Response>
void EtcdChange(ApiStep& step, const Request&, Response&) {
  step.RequireLocalPermission(Need::kRoot);
  step.Require(false, std::is_same_v<Request, pb::MemberAddRequest> ? ApiError::kInvalidUrls
                                                                    : ApiError::kMemberNotFound);
}

template <class Request, class Response = v1::MembersResponse>
void Change(ApiStep& step, const Request&, Response&) {
  step.RequireLocalPermission(Need::kRoot);
  step.Allow(ApiError::kInvalid);  // any member may see that
  step.RequireLeader();
  step.Require(false, ApiError::kInvalid);
}

}  // namespace cluster_methods
}  // namespace

std::vector<MethodModel> ClusterMethods() {
  return {
      {methods::kStatus.path, cluster_methods::Status},
      {methods::kAlarm.path, cluster_methods::Alarm},
      {methods::kDefragment.path, cluster_methods::Defragment},
      {methods::kHash.path, cluster_methods::Hash},
      {methods::kHashKV.path, cluster_methods::HashKV},
      {methods::kDowngrade.path, cluster_methods::Downgrade},
      {methods::kMoveLeader.path, cluster_methods::MoveLeader},
      {methods::kMemberList.path, cluster_methods::MemberList},
      {methods::kMemberAdd.path,
       cluster_methods::EtcdChange<pb::MemberAddRequest, pb::MemberAddResponse>},
      {methods::kMemberRemove.path,
       cluster_methods::EtcdChange<pb::MemberRemoveRequest, pb::MemberRemoveResponse>},
      {methods::kMemberUpdate.path,
       cluster_methods::EtcdChange<pb::MemberUpdateRequest, pb::MemberUpdateResponse>},
      {methods::kMemberPromote.path,
       cluster_methods::EtcdChange<pb::MemberPromoteRequest, pb::MemberPromoteResponse>},
      {methods::kNativeStatus.path, cluster_methods::NodeStatus},
      {methods::kNativeMembers.path, cluster_methods::Members},
      {methods::kNativeLeaveCluster.path, cluster_methods::Change<v1::LeaveClusterRequest>},
      {methods::kNativePromote.path, cluster_methods::Change<v1::PromoteRequest>},
      {methods::kNativeDemote.path, cluster_methods::Change<v1::DemoteRequest>},
      {methods::kNativeReplace.path, cluster_methods::Change<v1::ReplaceRequest>},
      {methods::kNativeUpdateMember.path, cluster_methods::Change<v1::UpdateMemberRequest>},
      {methods::kNativeJoinCluster.path,
       cluster_methods::Change<v1::JoinClusterRequest, v1::JoinClusterResponse>},
      {methods::kNativeTransferLeadership.path,
       cluster_methods::Change<v1::TransferLeadershipRequest, v1::TransferLeadershipResponse>},
      {methods::kGetUsage.path, cluster_methods::GetUsage},
      {methods::kGetActivity.path, cluster_methods::GetActivity},
  };
}

}  // namespace lockstep::sim
