#include <algorithm>

#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "net/proto/health.pb.h"
#include "server/node/assembly/services.h"
#include "server/node/etcd_files/checksums.h"
#include "sim/disk/remains.h"
#include "sim/drills/drills.h"
#include "sim/workload/scripts/scripts.h"

namespace lockstep::sim {
namespace {

constexpr Property kStatusProperty = "health-report";

// Whether a maintenance call needs the replica to check a permission. A member that has joined cannot know that
// authentication is disabled until it has applied the entry that added it.
bool MayCheckPermission(const User& user, NodeId member) {
  return user.settings().auth != 0 || member.value > InitialMemberCount(user.settings()) ||
         user.node(member).id() != member;
}

// Checks the status of a call that a member serves locally, whatever the cluster's state. Returns called.ok().
template <class Response>
bool CheckLocalCall(const User& user, const Called<Response>& called,
                    const google::protobuf::Message& request) {
  if (!called.ok() && MayCheckPermission(user, called.start.member)) {
    user.CheckUnavailable(called, request);
    return false;
  }
  user.Require(called.ok() || called.error == EtcdError::kTransport, kStatusProperty, called.start,
               "\"" + called.status.text + "\" is the response to", request);
  return called.ok();
}

void QueryStatus(User& user) {
  const pb::StatusRequest request;
  const auto called =
      user.Call<pb::StatusResponse>(user.DrawMember(), "/etcdserverpb.Maintenance/Status", request);
  if (!CheckLocalCall(user, called, request)) {
    return;
  }
  const pb::StatusResponse& status = called.response;
  const Reference& reference = user.world.judge.reference();
  const Revision revision = user.CheckHeader(called.start, status.header(), false);
  const bool lacks_leader =
      std::ranges::find(status.errors(), "etcdserver: no leader") != status.errors().end();
  user.Require(status.raftappliedindex() <= status.raftindex() &&
                   status.raftindex() <= reference.last_index().value &&
                   reference.RevisionAt({status.raftappliedindex()}) == revision &&
                   lacks_leader == (status.leader() == 0) &&
                   status.dbsizeinuse() <= status.dbsize(),
               kStatusProperty, called.start, "the status contradicts itself or the log", status);
  user.Require(
      !user.MustProgress(called.start) ||
          (status.leader() == user.node(called.start.member).replica().node().leader().value &&
           status.raftterm() == status.header().raft_term() && status.dbsizeinuse() > 0 &&
           (status.errors().empty() || user.MayLackSpace())),
      kStatusProperty, called.start, "the status is not that of a healthy member", status);
}

void QueryAlarms(User& user) {
  pb::AlarmRequest request;
  request.set_alarm(static_cast<pb::AlarmType>(user.random.Below(3)));
  request.set_memberid(user.OneIn(2) ? 0 : user.DrawMember().value);
  const auto called =
      user.Call<pb::AlarmResponse>(user.DrawMember(), "/etcdserverpb.Maintenance/Alarm", request);
  if (!CheckLocalCall(user, called, request)) {
    return;
  }
  for (const pb::AlarmMember& alarm : called.response.alarms()) {
    const bool is_wanted = request.alarm() == pb::NONE || request.alarm() == alarm.alarm();
    user.Require(is_wanted && alarm.alarm() == pb::NOSPACE && user.MayLackSpace(), kStatusProperty,
                 called.start, "the alarm has no cause, or was not asked for", alarm);
  }
}

// The hash depends only on the revision: not on the member, nor on elections and restarts.
void QueryHash(User& user, NodeId member) {
  const pb::HashRequest request;
  const auto called =
      user.Call<pb::HashResponse>(member, "/etcdserverpb.Maintenance/Hash", request);
  if (!called.ok()) {
    if (called.error != EtcdError::kCompacted) {
      user.CheckUnavailable(called, request);
    }
    return;
  }
  const pb::HashResponse& response = called.response;
  const std::uint32_t earlier =
      user.world.hashes.emplace(response.header().revision(), response.hash()).first->second;
  user.Require(earlier == response.hash(), "etcd-api", called.start,
               "Hash differs from an earlier hash of that revision", response);
}

Called<pb::DefragmentResponse> CallDefragment(User& user, NodeId member) {
  const pb::DefragmentRequest request;
  auto called =
      user.Call<pb::DefragmentResponse>(member, "/etcdserverpb.Maintenance/Defragment", request);
  if (called.status.text.starts_with("etcdserver: no space to defragment")) {
    called.error = EtcdError::kNoSpace;
  }
  if (!called.ok() && (called.error != EtcdError::kTransport || !user.MayDelayDefragment())) {
    user.CheckUnavailable(called, request);
  }
  user.Require(!called.response.has_header(), "response-format", called.start,
               "etcd's response has no header", called.response);
  return called;
}

// These methods have no effect on the data. They must respond as etcd does.
void CallWithoutEffect(User& user) {
  const NodeId member = user.DrawMember();
  const std::uint64_t kind = user.random.Below(3);
  if (kind == 0) {
    CallDefragment(user, member);
  } else if (kind == 1) {
    QueryHash(user, member);
  } else {
    constexpr const char* kVersions[] = {"3.5", "3.5.0", "3.4", "three"};
    const std::uint64_t version = user.random.Below(std::size(kVersions));
    pb::DowngradeRequest request;
    request.set_action(static_cast<pb::DowngradeRequest::DowngradeAction>(user.random.Below(3)));
    request.set_version(kVersions[version]);
    const auto called =
        user.Call<pb::DowngradeResponse>(member, "/etcdserverpb.Maintenance/Downgrade", request);
    const bool succeeds = request.action() == pb::DowngradeRequest::CANCEL ||
                          (request.action() == pb::DowngradeRequest::VALIDATE && version < 2);
    // Downgrade's own errors have no class.
    if (called.error == EtcdError::kOther || CheckLocalCall(user, called, request)) {
      user.Require(called.ok() == succeeds, kStatusProperty, called.start,
                   "\"" + called.status.text + "\" is the wrong result of", request);
    }
  }
}

void ListMembers(User& user) {
  pb::MemberListRequest request;
  request.set_linearizable(user.OneIn(2));
  const auto called = user.Call<pb::MemberListResponse>(
      user.DrawMember(), "/etcdserverpb.Cluster/MemberList", request);
  if (!called.ok()) {
    user.CheckUnavailable(called, request);
    return;
  }
  const raft::Membership& committed = user.world.judge.committed_membership();
  const auto& listed = called.response.members();
  const bool is_right =
      std::ranges::equal(listed, committed.members, [](const pb::Member& a, const auto& b) {
        return a.id() == b.first.value && a.islearner() == (b.second.learner && !b.second.promote);
      });
  user.Require(is_right || !user.MustProgress(called.start), kStatusProperty, called.start,
               "these are not the members", called.response);
}

// A member that reports ready serves reads, and a healthy one reports ready.
void CheckReadiness(User& user) {
  using grpc::health::v1::HealthCheckResponse;
  grpc::health::v1::HealthCheckRequest request;
  request.set_service(server::kKvServiceName);
  const CallStart start = user.Begin(user.DrawMember());
  HealthCheckResponse health;
  if (user.OneIn(2)) {
    health = user.Call<HealthCheckResponse>(start.member, "/grpc.health.v1.Health/Check", request)
                 .response;
  } else {
    const std::unique_ptr<net::CallStream> stream =
        user.Open(start.member, "/grpc.health.v1.Health/Watch");
    stream->Write(request.SerializeAsString());
    const Instant end = user.Deadline();
    while (health.status() != HealthCheckResponse::SERVING && User::Read(*stream, end, &health)) {
    }
    user.Require(health.status() != HealthCheckResponse::UNKNOWN || !user.MustProgress(start),
                 "progress", start, "there is no response to the health watch", request);
  }
  if (health.status() != HealthCheckResponse::SERVING) {
    user.Require(health.status() != HealthCheckResponse::NOT_SERVING ||
                     user.settings().node_tasks == 0 || user.world.judge.WasAnother() ||
                     !user.MustProgress(start),
                 "health-report", start, "a healthy member reports", health);
    return;
  }
  user.world.probes.Count(Probe::kNodeReportedReady);
  pb::RangeRequest read;
  read.set_key("u");
  read.set_serializable(true);
  const auto called = user.Call<pb::RangeResponse>(start.member, "/etcdserverpb.KV/Range", read);
  user.Require((called.error != EtcdError::kStateUnconfirmed &&
                (called.error != EtcdError::kNoLeader || user.required_leader())) ||
                   user.node(start.member).restart_count() != start.restart_count,
               "health-report", start,
               "it is ready, and responds \"" + called.status.text + "\" to", read);
}

}  // namespace

void Inspect(User& user) {
  constexpr void (*kScripts[])(User&) = {QueryStatus, QueryAlarms,    CallWithoutEffect,
                                         ListMembers, CheckReadiness, CheckReadiness};
  kScripts[user.random.Below(std::size(kScripts))](user);
}

void EraseSecret(User& user) {
  std::string secret(256, '\0');
  for (char& byte : secret) {
    byte = static_cast<char>(user.random.Next());
  }
  const auto put = [&user](const std::string& value) {
    pb::PutRequest request;
    request.set_key("!secret");  // no other script reads it, so no session keeps it in a reply
    request.set_value(value);
    return user.Call<pb::PutResponse>(user.DrawMember(), "/etcdserverpb.KV/Put", request);
  };
  const NodeId member = user.DrawMember();
  // The first call stores a checkpoint with the secret.
  if (!put(secret).ok() || !CallDefragment(user, member).ok()) {
    return;
  }
  const SimNode& node = user.node(member);
  const bool was_stored = !FileWithRemainsOf(node.disk(), {secret}).empty();
  const auto overwritten = put("");
  pb::CompactionRequest compact;
  compact.set_revision(overwritten.response.header().revision());
  if (!overwritten.ok() ||
      !user.Call<pb::CompactionResponse>(user.DrawMember(), "/etcdserverpb.KV/Compact", compact)
           .ok()) {
    return;
  }
  const auto has_compacted = [&] {
    return node.running() && node.replica().machine().store().history().compacted().value >=
                                 static_cast<std::uint64_t>(compact.revision());
  };
  // A member without a leader cannot learn of the compaction.
  const bool had_compacted = has_compacted();
  const auto called = CallDefragment(user, member);
  if (!called.ok() || !(had_compacted || user.MustProgress(called.start)) || !node.running() ||
      node.restart_count() != called.start.restart_count || user.world.judge.WasAnother()) {
    return;
  }
  const std::string file = FileWithRemainsOf(node.disk(), {secret});
  user.Require(file.empty(), "erasure", called.start,
               "after Defragment, " + file + " still has a value that was dropped by", compact);
  if (was_stored) {
    user.world.probes.Count(Probe::kValueErased);
  }
}

void SaveSnapshot(User& user) {
  const pb::SnapshotRequest request;
  const CallStart start = user.Begin(user.DrawMember());
  const SimNode& member = user.node(start.member);
  const bool was_another = member.has_foreign_identity();
  const Judge& judge = user.world.judge;
  const Index highest = judge.HighestApplied(member.id());
  const bool replays = member.running() && member.replica().machine().applied_index() < highest;
  const Revision applied =
      judge.promises_are_void() ? Revision() : judge.reference().RevisionAt(highest);
  const std::unique_ptr<net::CallStream> stream =
      user.Open(start.member, "/etcdserverpb.Maintenance/Snapshot");
  stream->Write(request.SerializeAsString());
  stream->CloseWrites();
  const std::int64_t messages_max =
      user.OneIn(5) ? user.random.Between(0, 3) : kMany;  // then cancel
  std::string file;
  std::string last;  // the last message is the hash
  for (std::int64_t count = 0; count < messages_max; ++count) {
    pb::SnapshotResponse response;
    if (!User::Read(*stream, user.Deadline(), &response)) {
      break;
    }
    file += std::exchange(last, response.blob());
  }
  if (const std::optional<net::CallStatus> status = stream->status();
      !status.has_value() || !status->ok()) {
    // Disks fail and fill up, and two snapshots may be in progress.
    const bool may_fail =
        messages_max != kMany || !user.MustProgress(start) || user.HasTinyLimits() ||
        (status.has_value() && status->code == absl::StatusCode::kResourceExhausted &&
         user.MayHaveTooManySnapshots());
    const std::string text = status.has_value() ? status->text : "";
    user.Require(may_fail || user.node(start.member).disk().Explains(text), "backup", start,
                 "\"" + text + "\" is the response to", request);
    return;
  }
  server::Sha256 hash;
  hash.Add(file);
  user.Require(hash.Finish() == last, "backup", start,
               "the last message is not the hash of the response to", request);
  user.world.probes.Count(Probe::kSnapshotSaved);
  if (!was_another && !member.has_foreign_identity() && (replays || user.OneIn(6)) &&
      RunRestoreDrill(file + last, member.disk().may_have_forgotten() ? Revision() : applied,
                      user.settings(), judge, Random(user.random.Next()))) {
    user.world.probes.Count(Probe::kRestored);
  }
}

}  // namespace lockstep::sim
