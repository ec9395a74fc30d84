// Node: elections that do not wait for the election timeout, after a refused connection or a restart.
//
// Both begin with a pre-vote, which voters ignore while they hear a leader. A refused connection alone changes no vote:
// the leader must also have missed a heartbeat, and its next message cancels the suspicion. A node with lease_reads has
// promised to wait for the whole timeout, and does.

#include <algorithm>
#include <cstdint>

#include "core/raft/node.h"

namespace lockstep::raft {
namespace {

// After this time a heartbeat is missing, not just late.
Duration SuspiciousSilence(const Config& config) { return config.heartbeat_interval * 3 / 2; }

}  // namespace

void Node::ConnectionRefused(NodeId peer, Instant now) {
  TimeIs(now);
  if (!config_.fast_failover || config_.lease_reads || !heard_ || heard_->leader != peer) {
    return;
  }
  heard_->refuses = true;
  if (leader() == peer) {
    early_pre_votes_until_ = heard_->at + config_.election_timeout;
    ScheduleEarlyPreVote(std::max(now_, heard_->at + SuspiciousSilence(config_)));
  }
}

void Node::CampaignEarly() {
  if (config_.early_election && !config_.lease_reads && current_term() != Term()) {
    early_pre_votes_until_ = now_ + config_.election_timeout;
    // The delay lets a live leader connect first.
    ScheduleEarlyPreVote(now_ + config_.heartbeat_interval);
  }
}

bool Node::HearsLeader() const {
  return heard_ && now_ < heard_->at + (heard_->refuses ? SuspiciousSilence(config_)
                                                        : config_.election_timeout);
}

// All voters notice a failure at the same time. They take turns by ID, so that votes are not split.
void Node::ScheduleEarlyPreVote(Instant from) {
  if (early_pre_votes_until_ <= from || !IsVoter() || expelled_) {
    return;
  }
  std::int64_t turn = 0;
  for (const auto& [id, member] : membership().membership.members) {
    turn += id < config_.id && member.voter && !(heard_ && heard_->leader == id) ? 1 : 0;
  }
  const std::int64_t step = config_.heartbeat_interval.ns / 2;
  const Duration wait{turn * step + random_.Between(step / 4, step / 2) + 1};
  election_deadline_ = std::min(election_deadline_, from + wait);
}

}  // namespace lockstep::raft
