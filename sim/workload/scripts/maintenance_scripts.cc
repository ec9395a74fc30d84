#include <algorithm>

#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "net/proto/health.pb.h"
#include "server/node/assembly/services.h"
#include "server/node/etcd_files/checksums.h"
#include "server/node/rpc/method_table.h"
#include "sim/disk/remains.h"
#include "sim/drills/drills.h"
#include "sim/workload/requests/values.h"
#include "sim/workload/scripts/scripts.h"

namespace lockstep::sim {

void CheckReadiness(User& user) {
  using grpc::health::v1::HealthCheckResponse;
  grpc::health::v1::HealthCheckRequest request;
  request.set_service(std::string(server::kKvServiceName));
  const CallStart start = user.Begin(user.DrawMember());
  HealthCheckResponse health;
  if (user.OneIn(2)) {
    health =
        user.Call<HealthCheckResponse>(start.member, methods::kHealthCheck.path, request).response;
  } else {
    const std::unique_ptr<net::CallStream> stream =
        user.Open(start.member, methods::kHealthWatch.path);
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
  const auto called = user.Call<pb::RangeResponse>(start.member, methods::kRange.path, read);
  user.Require((called.error != ApiError::kStateUnconfirmed &&
                (called.error != ApiError::kNoLeader || user.required_leader())) ||
                   user.node(start.member).restart_count() != start.restart_count,
               "health-report", start,
               "it is ready, and responds \"" + called.status.text + "\" to", read);
}

void EraseSecret(User& user) {
  ApiClient client(user);
  const std::string secret = DrawBytes(user, 256);
  const auto put = [&client](const std::string& value) {
    pb::PutRequest request;
    request.set_key("!secret");  // no other script reads it, so no session keeps it in a reply
    request.set_value(value);
    return client.Call<pb::PutResponse>(methods::kPut.path, request);
  };
  const NodeId member = user.DrawMember();
  const auto defragment = [&] {
    return client.Call<pb::DefragmentResponse>(methods::kDefragment.path, pb::DefragmentRequest(),
                                               member);
  };
  // The first call stores a checkpoint with the secret.
  if (!put(secret).ok() || !defragment().ok()) {
    return;
  }
  const SimNode& node = user.node(member);
  const bool was_stored = !FileWithRemainsOf(node.disk(), {secret}).empty();
  const auto overwritten = put("");
  pb::CompactionRequest compact;
  compact.set_revision(overwritten.response.header().revision());
  if (!overwritten.ok() ||
      !client.Call<pb::CompactionResponse>(methods::kCompact.path, compact).ok()) {
    return;
  }
  const auto has_compacted = [&] {
    return node.running() && node.replica().machine().store().history().compacted().value >=
                                 static_cast<std::uint64_t>(compact.revision());
  };
  // A member without a leader cannot learn of the compaction.
  const bool had_compacted = has_compacted();
  const auto called = defragment();
  if (!called.ok() || !(had_compacted || user.MustProgress(called.start)) || !node.running() ||
      node.restart_count() != called.start.restart_count || node.has_foreign_identity()) {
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
  const std::unique_ptr<net::CallStream> stream = user.Open(start.member, methods::kSnapshot.path);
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
        messages_max != kMany || !user.MustProgress(start) || user.MetOverload(start) ||
        (status.has_value() && status->code == absl::StatusCode::kResourceExhausted &&
         user.Met(Cause::kThirdSnapshot, start));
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
  if (!was_another && !member.has_foreign_identity() && (replays || user.OneIn(6))) {
    if (std::optional<Successor> restored =
            RunRestoreDrill(file + last, member.disk().may_have_forgotten() ? Revision() : applied,
                            user.world.plan, judge, Random(user.random.Next()))) {
      user.world.probes.Count(Probe::kRestored);
      user.world.procedures.StartSuccessor(*std::move(restored), 0);
    }
  }
}

}  // namespace lockstep::sim
