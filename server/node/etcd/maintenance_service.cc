// Implements etcd's Maintenance service (services.h).

#include <array>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "core/replica.h"
#include "server/node/base/version.h"
#include "server/node/etcd/defragment.h"
#include "server/node/etcd/errors.h"
#include "server/node/etcd/services.h"
#include "server/node/native/cluster_service.h"

namespace lockstep::server::etcd {
namespace {

// Returns the alarms raised by operators, and those derived from this member's state, which clear automatically.
std::set<kv::Alarm> AlarmsOf(const lockstep::Status& status) {
  std::set<kv::Alarm> alarms(status.alarms.begin(), status.alarms.end());
  // An alarm has the ID that a client gave, which is that of etcd's API.
  const NodeId own{raft::PublicIdOf(status.membership.membership, status.id)};
  if (status.short_of_space) {
    alarms.insert({own, kv::Alarm::Type::kNoSpace});
  }
  if (!status.inconsistency.empty()) {
    alarms.insert({own, kv::Alarm::Type::kCorrupt});
  }
  return alarms;
}

absl::Status FillResponse(const ServiceContext& node, const lockstep::Status& status,
                          const pb::StatusRequest&, pb::StatusResponse* response) {
  const v1::DatabaseSize size = DescribeDatabase(node, status);
  response->set_version(kEtcdVersion);
  response->set_dbsize(static_cast<std::int64_t>(size.total_bytes()));
  response->set_dbsizeinuse(static_cast<std::int64_t>(size.in_use_bytes()));
  response->set_leader(raft::PublicIdOf(status.membership.membership, status.leader));
  response->set_raftindex(status.commit_index.value);
  response->set_raftterm(status.term.value);
  response->set_raftappliedindex(status.summary.applied_index.value);
  const raft::Member* const self = status.membership.membership.Find(status.id);
  response->set_islearner(self != nullptr && self->learner);
  response->set_storageversion(kEtcdClusterVersion);
  response->set_dbsizequota(static_cast<std::int64_t>(size.quota_bytes()));
  response->mutable_downgradeinfo();
  if (status.leader == NodeId()) {
    response->add_errors("etcdserver: no leader");
  }
  if (status.is_replaying) {
    response->add_errors("etcdserver: the member has not replayed its log yet");
  }
  for (const auto& [member, type] : AlarmsOf(status)) {
    response->add_errors(
        absl::StrCat("memberID:", member.value,
                     type == kv::Alarm::Type::kNoSpace ? " alarm:NOSPACE " : " alarm:CORRUPT "));
  }
  return absl::OkStatus();
}

void AddAlarm(const kv::Alarm& alarm, pb::AlarmResponse* response) {
  pb::AlarmMember& added = *response->add_alarms();
  added.set_memberid(alarm.member.value);
  added.set_alarm(static_cast<pb::AlarmType>(alarm.type));
}

absl::Status FillResponse(const ServiceContext&, const lockstep::Status& status,
                          const pb::AlarmRequest& request, pb::AlarmResponse* response) {
  for (const kv::Alarm& alarm : AlarmsOf(status)) {
    const auto type = static_cast<pb::AlarmType>(alarm.type);
    if (request.alarm() == pb::NONE || request.alarm() == type) {
      AddAlarm(alarm, response);
    }
  }
  return absl::OkStatus();
}

// As in etcd, an unknown action or type needs root too, and does nothing.
absl::Status ChangeAlarm(CallPtr& call, const pb::AlarmRequest& request) {
  if (!pb::AlarmRequest::AlarmAction_IsValid(request.action()) ||
      (request.alarm() != pb::NOSPACE && request.alarm() != pb::CORRUPT)) {
    return Submit(call, Read{.keys = {}, .auth = kv::AuthQuery{kv::AuthQuery::Kind::kRequireRoot}},
                  RespondWith<pb::AlarmResponse>());
  }
  const kv::SetAlarm set{{{request.memberid()}, static_cast<kv::Alarm::Type>(request.alarm())},
                         request.action() == pb::AlarmRequest::ACTIVATE};
  const auto encode = [set](UnaryCall& done, pb::AlarmResponse* response) {
    if (set.is_active || ResultOf<kv::AlarmSet>(*done.reply).was_active) {
      AddAlarm(set.alarm, response);
    }
  };
  return Submit(call, set, RespondWith<pb::AlarmResponse>(encode));
}

struct Version {
  unsigned major = 0;
  unsigned minor = 0;
  friend bool operator==(const Version&, const Version&) = default;
};

// Parses "3.5" or "3.5.0", ignoring the patch number. Returns nullopt for any other format.
std::optional<Version> ParseVersion(const std::string& text) {
  const std::vector<std::string> parts = absl::StrSplit(text, '.');
  std::array<unsigned, 3> numbers{};
  if (parts.size() < 2 || parts.size() > numbers.size()) {
    return std::nullopt;
  }
  for (std::size_t i = 0; i < parts.size(); ++i) {
    if (!absl::c_all_of(parts[i], absl::ascii_isdigit) ||
        !absl::SimpleAtoi(parts[i], &numbers[i])) {
      return std::nullopt;
    }
  }
  return Version{numbers[0], numbers[1]};
}

// Downgrade only validates the request, because no etcd release can read Lockstep's files.
absl::Status FillResponse(const ServiceContext&, const lockstep::Status&,
                          const pb::DowngradeRequest& request, pb::DowngradeResponse* response) {
  const Version now = *ParseVersion(kEtcdClusterVersion);
  if (request.action() != pb::DowngradeRequest::CANCEL) {
    const std::optional<Version> target = ParseVersion(request.version());
    if (!target) {
      return Invalid("wrong downgrade target version format");
    }
    if (*target != Version{now.major, now.minor - 1}) {
      return Invalid("invalid downgrade target version");
    }
    if (request.action() != pb::DowngradeRequest::VALIDATE) {
      return Error(absl::StatusCode::kUnimplemented,
                   "downgrade is not supported through etcd's API: use 'lockstepctl downgrade'");
    }
  }
  response->set_version(absl::StrCat(now.major, ".", now.minor));
  return absl::OkStatus();
}

absl::Status BadTransferee() {
  return Error(absl::StatusCode::kFailedPrecondition, "bad leader transferee");
}

std::optional<absl::Status> MoveLeaderError(const ReplyResult& reply) {
  const auto* const refusal = std::get_if<Refusal>(&reply);
  if (refusal != nullptr && IsForAnotherMember(refusal->reason)) {
    return NotLeader();
  }
  if (refusal != nullptr && refusal->reason == Reason::kInvalid) {
    return BadTransferee();
  }
  if (refusal != nullptr && refusal->reason == Reason::kNotReady) {
    return Error(Reason::kTimedOut);  // it may work later
  }
  return ErrorOf(reply);
}

absl::Status ServeMoveLeader(CallPtr& call, const pb::MoveLeaderRequest& request) {
  const NodeId target{request.targetid() - call->node.dispatcher->member_id_base()};
  if (request.targetid() == 0 || target == NodeId()) {
    return BadTransferee();  // the replica would choose one
  }
  return Submit(call, TransferLeadership{target}, [](UnaryCall& done) {
    const std::optional<absl::Status> error = MoveLeaderError(*done.reply);
    error ? done.Fail(*error) : done.Succeed(pb::MoveLeaderResponse());
  });
}

// Handles a method whose response FillResponse() builds from the replica's status.
template <class Request, class Response>
absl::Status ServeFromStatus(CallPtr& call) {
  Request request;
  if (!request.ParseFromString(std::exchange(call->request, {}))) {
    return MalformedRequest();
  }
  // An operator who has freed disk space sees the effect without waiting for the next poll.
  call->node.dispatcher->PollDiskSpace(Dispatcher::Execution::kEnqueueOnly);
  RespondFromStatus(call, [request](UnaryCall& done, const lockstep::Status& status) {
    Response response;
    FillHeader(done.node, status.summary.revision, response.mutable_header());
    // Clients compare it with the leader's, so both come from one membership.
    response.mutable_header()->set_member_id(
        raft::PublicIdOf(status.membership.membership, status.id));
    const absl::Status filled = FillResponse(done.node, status, request, &response);
    filled.ok() ? done.Succeed(response) : done.Fail(filled);
  });
  return absl::OkStatus();
}

// Changing an alarm goes through the log. Listing alarms needs no leader, and is served like Status.
absl::Status ServeAlarm(CallPtr& call) {
  pb::AlarmRequest request;
  if (request.ParseFromString(call->request) && request.action() != pb::AlarmRequest::GET) {
    return Unary(&ChangeAlarm)(call);
  }
  call->metric = "Status";
  call->is_slow_method = true;
  return ServeFromStatus<pb::AlarmRequest, pb::AlarmResponse>(call);
}

}  // namespace

RpcTable MaintenanceRpcs() {
  return {
      {methods::kStatus, &ServeFromStatus<pb::StatusRequest, pb::StatusResponse>},
      {methods::kDefragment, &ServeDefragment},
      {methods::kDowngrade, &ServeFromStatus<pb::DowngradeRequest, pb::DowngradeResponse>},
      {methods::kAlarm, &ServeAlarm},
      {methods::kMoveLeader, Unary(&ServeMoveLeader)},
  };
}

}  // namespace lockstep::server::etcd
