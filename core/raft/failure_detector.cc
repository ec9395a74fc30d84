#include "core/raft/failure_detector.h"

#include <algorithm>
#include <cstdint>

#include "core/raft/node.h"

namespace lockstep::raft {
namespace {

// After this time a heartbeat is missing, not just late.
Duration SuspiciousSilence(const Config& config) { return config.heartbeat_interval * 3 / 2; }

}  // namespace

std::optional<NodeId> FailureDetector::LiveLeader(const Node& node) const {
  const Duration timeout =
      heard_ && heard_->refuses ? SuspiciousSilence(node.config()) : node.config().election_timeout;
  return heard_ && node.now() < heard_->at + timeout ? std::optional(heard_->leader) : std::nullopt;
}

Instant FailureDetector::ConnectionRefused(const Node& node, NodeId peer, Random& random) {
  const Config& config = node.config();
  if (!config.fast_failover || config.lease_reads || !heard_ || heard_->leader != peer) {
    return Instant::Never();
  }
  heard_->refuses = true;
  if (node.leader() != peer) {
    return Instant::Never();
  }
  early_pre_votes_until_ = heard_->at + config.election_timeout;
  return NextEarlyPreVote(node, std::max(node.now(), heard_->at + SuspiciousSilence(config)),
                          random);
}

Instant FailureDetector::Restarted(const Node& node, Random& random) {
  const Config& config = node.config();
  if (!config.early_election || config.lease_reads || node.current_term() == Term()) {
    return Instant::Never();
  }
  early_pre_votes_until_ = node.now() + config.election_timeout;
  // The delay lets a live leader connect first.
  return NextEarlyPreVote(node, node.now() + config.heartbeat_interval, random);
}

// All voters notice a failure at the same time. They take turns by ID, so that votes are not split.
Instant FailureDetector::NextEarlyPreVote(const Node& node, Instant from, Random& random) const {
  const Membership& membership = node.membership().membership;
  if (early_pre_votes_until_ <= from || !membership.IsVoter(node.config().id) || node.expelled()) {
    return Instant::Never();
  }
  std::int64_t turn = 0;
  for (const auto& [id, member] : membership.members) {
    turn += id < node.config().id && member.voter && !(heard_ && heard_->leader == id) ? 1 : 0;
  }
  const std::int64_t step = node.config().heartbeat_interval.ns / 2;
  return from + Duration{turn * step + random.Between(step / 4, step / 2) + 1};
}

void FailureDetector::Serialize(const Node& node, StateSink& sink) const {
  const bool is_live = LiveLeader(node).has_value();
  sink.Number(is_live ? 1 : 0);
  if (is_live) {
    sink.Node(heard_->leader);
  }
  if (node.config().fast_failover || node.config().early_election) {
    sink.Number((is_live && heard_->refuses ? 1U : 0U) |
                (early_pre_votes_until_ > node.now() ? 2U : 0U));
  }
}

}  // namespace lockstep::raft
