#include "server/node/etcd/maintenance_service.h"

#include <array>
#include <cstdint>
#include <memory>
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
#include "server/node/base/etcd_version.h"
#include "server/node/etcd/errors.h"
#include "server/node/native/node_status.h"

namespace lockstep::server::etcd {
namespace {

// Returns the alarms raised by operators, and those derived from this member's state, which clear automatically.
std::set<kv::Alarm> AlarmsOf(const lockstep::Status& status) {
  std::set<kv::Alarm> alarms(status.alarms.begin(), status.alarms.end());
  if (status.short_of_space) {
    alarms.insert({status.id, kv::Alarm::Type::kNoSpace});
  }
  if (!status.inconsistency.empty()) {
    alarms.insert({status.id, kv::Alarm::Type::kCorrupt});
  }
  return alarms;
}

absl::Status FillResponse(const ServiceContext& node, const lockstep::Status& status,
                          const pb::StatusRequest&, pb::StatusResponse* response) {
  const v1::DatabaseSize size = DescribeDatabase(node, status);
  response->set_version(kEtcdVersion);
  response->set_dbsize(static_cast<std::int64_t>(size.total_bytes()));
  response->set_dbsizeinuse(static_cast<std::int64_t>(size.in_use_bytes()));
  response->set_leader(status.leader.value);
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
absl::StatusOr<Batcher::Prepared<pb::AlarmResponse>> PrepareAlarmChange(
    const pb::AlarmRequest& request) {
  if (!pb::AlarmRequest::AlarmAction_IsValid(request.action()) ||
      (request.alarm() != pb::NOSPACE && request.alarm() != pb::CORRUPT)) {
    return Batcher::Prepared<pb::AlarmResponse>{
        Read{.keys = {}, .auth = kv::AuthQuery{kv::AuthQuery::Kind::kRequireRoot}},
        [](ReplyResult&, pb::AlarmResponse*) {}};
  }
  const kv::SetAlarm set{{{request.memberid()}, static_cast<kv::Alarm::Type>(request.alarm())},
                         request.action() == pb::AlarmRequest::ACTIVATE};
  return Batcher::Prepared<pb::AlarmResponse>{
      set, [set](ReplyResult& reply, pb::AlarmResponse* response) {
        if (set.is_active ||
            std::get<kv::AlarmSet>(std::get<kv::CommandResult>(reply)).was_active) {
          AddAlarm(set.alarm, response);
        }
      }};
}

// Defragment does nothing, because free pages are reused.
absl::Status FillResponse(const ServiceContext&, const lockstep::Status&,
                          const pb::DefragmentRequest&, pb::DefragmentResponse* response) {
  response->clear_header();  // as in etcd
  return absl::OkStatus();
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
  if (refusal != nullptr && refusal->kind == RefusalKind::kNotLeader) {
    return NotLeader();
  }
  if (refusal != nullptr && refusal->kind == RefusalKind::kInvalid) {
    return BadTransferee();
  }
  if (refusal != nullptr && refusal->kind == RefusalKind::kNotReady) {
    return RequestTimedOut();  // it may work later
  }
  return ErrorOf(reply);
}

// A call whose response is built from the replica's status.
template <class Request, class Response>
class MaintenanceCall final : public EtcdCall {
 public:
  bool is_slow() const override { return true; }  // may access the file system

  void Complete() override {
    if (status.code != absl::StatusCode::kOk) {
      return;  // the request was malformed
    }
    if (!replica_status) {
      Fail(ServerStopped());
      return;
    }
    Response response;
    FillHeader(*node, replica_status->summary.revision, response.mutable_header());
    const absl::Status filled = FillResponse(*node, *replica_status, parsed, &response);
    if (filled.ok()) {
      Succeed(response);
    } else {
      Fail(filled);
    }
  }

  Request parsed;

  std::optional<lockstep::Status> replica_status;
};

template <class Request, class Response>
rpc::Method MaintenanceMethod(const ServiceContext* node, Method method) {
  using Kind = MaintenanceCall<Request, Response>;
  return rpc::Unary<Kind>([node, method](std::unique_ptr<Kind> call) {
    call->node = node;
    call->method = method;
    if (!call->parsed.ParseFromString(call->request)) {
      call->Fail(MalformedRequest());
      rpc::Call::Return(std::move(call));
      return;
    }
    // An operator who has freed disk space sees the effect without waiting for the next poll.
    node->dispatcher->PollDiskSpace();
    node->dispatcher->GetStatus([waiting = call.release()](const lockstep::Status* status) {
      std::unique_ptr<Kind> served(waiting);
      if (status != nullptr) {
        served->replica_status = *status;
      }
      rpc::Call::Return(std::move(served));
    });
  });
}

// Changing an alarm goes through the log. Listing alarms needs no leader.
rpc::Method AlarmMethod(Batcher* batcher) {
  const rpc::Method list =
      MaintenanceMethod<pb::AlarmRequest, pb::AlarmResponse>(&batcher->context(), Method::kStatus);
  const rpc::Method change =
      batcher->Unary<pb::AlarmRequest, pb::AlarmResponse>(Method::kAlarm, PrepareAlarmChange);
  return rpc::Unary<rpc::Call>([list, change](std::unique_ptr<rpc::Call> call) {
    pb::AlarmRequest request;
    const rpc::Method& chosen =
        request.ParseFromString(call->request) && request.action() != pb::AlarmRequest::GET ? change
                                                                                            : list;
    std::unique_ptr<rpc::Call> own = chosen.make();
    own->TakeRequestOf(*call);
    chosen.serve(std::move(own));
  });
}

}  // namespace

void AddMaintenance(Batcher* batcher, rpc::Methods* methods) {
  const ServiceContext* const node = &batcher->context();
  rpc::Methods& all = *methods;
  all["/etcdserverpb.Maintenance/Status"] =
      MaintenanceMethod<pb::StatusRequest, pb::StatusResponse>(node, Method::kStatus);
  all["/etcdserverpb.Maintenance/Alarm"] = AlarmMethod(batcher);
  all["/etcdserverpb.Maintenance/Defragment"] =
      MaintenanceMethod<pb::DefragmentRequest, pb::DefragmentResponse>(node, Method::kStatus);
  all["/etcdserverpb.Maintenance/Downgrade"] =
      MaintenanceMethod<pb::DowngradeRequest, pb::DowngradeResponse>(node, Method::kStatus);
  all["/etcdserverpb.Maintenance/MoveLeader"] =
      batcher->Unary<pb::MoveLeaderRequest, pb::MoveLeaderResponse>(
          Method::kTransferLeadership,
          [](const pb::MoveLeaderRequest& request)
              -> absl::StatusOr<Batcher::Prepared<pb::MoveLeaderResponse>> {
            if (request.targetid() == 0) {
              return BadTransferee();  // the replica would choose one
            }
            return Batcher::Prepared<pb::MoveLeaderResponse>{
                TransferLeadership{{request.targetid()}},
                [](ReplyResult&, pb::MoveLeaderResponse* response) { response->clear_header(); },
                &MoveLeaderError};
          });
}

}  // namespace lockstep::server::etcd
