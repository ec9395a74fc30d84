#include "core/replica/status.h"

#include <utility>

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

}  // namespace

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

}  // namespace lockstep
