#include "core/replica/lag_tracker.h"

#include <algorithm>

namespace lockstep {
namespace {

constexpr int kLaggingAfterElectionTimeouts = 3;

}  // namespace

void Lag::Update(Index reached, Index wanted, Instant now, Duration limit) {
  if (reached >= wanted) {
    *this = Lag();
    return;
  }
  if (round_ && reached >= round_->target) {
    *this = Lag(/*is_behind=*/now >= round_->deadline);
  }
  if (!round_) {
    round_ = Round{wanted, now + limit};
  }
}

void LagTracker::Update(const raft::Node& node, Index applied) {
  const bool leads = node.role() == raft::Role::kLeader;
  if (term_ != node.current_term() || leader_ != node.leader()) {
    term_ = node.current_term();
    leader_ = node.leader();
    own_ = Lag(/*is_behind=*/!leads);
    peers_.clear();
  }
  const Duration limit = node.config().election_timeout * kLaggingAfterElectionTimeouts;
  if (!leads) {
    if (const std::optional<Index> committed = node.leader_commit()) {
      own_.Update(applied, *committed, node.now(), limit);
    }
    return;
  }
  // The first uncommitted entry counts too: if no follower receives entries, none lacks a committed one.
  const Index wanted = std::min(node.commit_index().Next(), node.log().last_index());
  own_.Update(applied, wanted, node.now(), limit);
  std::erase_if(peers_, [&node](const auto& peer) { return node.progress(peer.first) == nullptr; });
  for (const auto& [id, member] : node.membership().membership.members) {
    if (const raft::Progress* const progress = node.progress(id)) {
      // A member lags until it has first caught up, so that an election does not make a stuck one count again.
      Lag& lag = peers_.try_emplace(id, /*is_behind=*/true).first->second;
      lag.Update(progress->match_index(), wanted, node.now(), limit);
    }
  }
}

bool LagTracker::IsLagging(NodeId peer, Instant now) const {
  const auto found = peers_.find(peer);
  return found == peers_.end() || found->second.IsBehind(now);
}

}  // namespace lockstep
