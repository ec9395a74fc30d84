// Builds the Status of a replica.

#include <string>

#include "core/replica/impl.h"

namespace lockstep {
namespace {

const char* Name(raft::Progress::State state) {
  switch (state) {
    case raft::Progress::State::kProbe:
      return "probe";
    case raft::Progress::State::kReplicate:
      return "replicate";
    case raft::Progress::State::kSnapshot:
      return "snapshot";
  }
  return "";
}

PeerStatus StatusOf(NodeId id, const raft::Progress& progress, const raft::Node& node,
                    Instant now) {
  PeerStatus peer{.id = id,
                  .match_index = progress.match_index(),
                  .next_index = progress.next_index(),
                  .state = Name(progress.state()),
                  .in_flight = progress.in_flight(),
                  .since_contact = {},
                  .replication_time = progress.replication_time(),
                  .silence = now - progress.last_contact(),
                  .is_outdated = node.IsOutdated(id)};
  if (progress.ever_heard()) {
    peer.since_contact = now - progress.last_contact();
  }
  return peer;
}

Status StatusOf(const raft::Node& node, Instant now) {
  Status status;
  status.cluster = node.config().cluster;
  status.id = node.config().id;
  status.role = node.role();
  status.term = node.current_term();
  status.leader = node.leader();
  status.first_index = node.log().first_index();
  status.last_index = node.log().last_index();
  status.durable_index = node.durable_index();
  status.commit_index = node.commit_index();
  status.log_bytes = node.log().bytes();
  status.commit_time = node.commit_time();
  status.membership = node.membership();
  status.strangers = node.claims().StrangersOfLate(now);
  status.waits = node.WhyItWaits();
  for (const auto& [id, member] : status.membership.membership.members) {
    if (const raft::Progress* const progress = node.progress(id)) {
      status.peers.push_back(StatusOf(id, *progress, node, now));
    }
  }
  return status;
}

}  // namespace

Status Replica::Impl::GetStatus(Instant now) const {
  Status status = StatusOf(node_, now);
  status.checkpoint_index = checkpoints_.stored();
  status.summary = machine_.summary();
  status.keys = machine_.key_count();
  status.sessions = machine_.session_count();
  status.pending_requests = requests_.size();
  status.pending_reads = requests_.reads();
  status.short_of_space = reserve_.is_short();
  status.disk = disk_;
  status.room_left = reserve_.left();
  status.alarms = machine_.auth().alarms();
  status.data_bytes = machine_.store().history().live_bytes();
  status.index_bytes = IndexBytes();
  status.cache_bytes = machine_.cache().bytes();
  status.loaded_values = loads_.loaded_values();
  status.is_replaying = !replay_.is_done();
  status.is_disk_stalled = node_.DiskStalls();
  status.is_checkpoint_stalled = CheckpointStalls(now);
  if (node_.ConflictsWithLeader()) {
    status.inconsistency = "this member's log contradicts that of its leader";
  } else if (digests_.disputed() != Index()) {
    status.inconsistency = "the members' digests differ at index " +
                           std::to_string(digests_.disputed().value) + ", and none has a majority";
  }
  return status;
}

}  // namespace lockstep
