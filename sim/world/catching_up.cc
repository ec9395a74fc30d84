#include "sim/world/catching_up.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "core/raft/node.h"
#include "sim/base/violation.h"
#include "sim/world/liveness.h"
#include "sim/world/world.h"

namespace lockstep::sim {
namespace {

// An append, the write under way and the one that it waits for, and the answer.
Duration RoundTrip(const Settings& settings) {
  const std::int64_t rate = settings.link_bytes_per_second;
  const std::int64_t carried_us = rate == 0 ? 0 : settings.append_bytes_max * 1'000'000 / rate;
  constexpr std::int64_t kStepUnits = 2048;  // a sweep of the history is not divided
  return Microseconds(2 * kStepUnits * settings.work_unit_ns / 1000 +
                      2 * (settings.delay_min_us + settings.delay_spread_us) +
                      2 * (settings.disk_min_us + settings.disk_spread_us) + carried_us);
}

// After faults or an election: a lost append is noticed.
Duration UntilCalm(const Settings& settings) {
  return Microseconds(4 * settings.election_timeout_us + settings.retransmit_timeout_us +
                      settings.delay_tail_us);
}

// After slow responses the retransmission timeout is up to two election timeouts, and repeated timeouts double
// it twice. One more election timeout allows for the size of the request.
bool IsBackingOff(const raft::Node& leader, const raft::Progress& progress) {
  const raft::Window& window = progress.window();
  const raft::Config& config = leader.config();
  return progress.state() == raft::Progress::State::kProbe && !window.empty() &&
         window.LossTimeout(config) > config.retransmit_timeout &&
         leader.now() < window.appends().front().sent + config.election_timeout * 9;
}

// Whether it lags because it is sent nothing: its disk, which may be in a stall that began before,
// has nothing to do.
bool NeedsEntries(const raft::Node& leader, const raft::Progress& progress, const SimNode& node) {
  // An entry that exceeds the window counts as lost only after the time that its size would take.
  const auto& appends = progress.window().appends();
  if (!appends.empty() && appends.front().bytes > leader.config().window_bytes_min) {
    return false;
  }
  return node.running() && !node.stores_log() && !node.replica().node().installing() &&
         progress.state() != raft::Progress::State::kSnapshot && !IsBackingOff(leader, progress) &&
         progress.match_index() < leader.log().last_index();
}

}  // namespace

void CatchingUp::Look(const World& world) {
  const Settings& settings = world.plan().settings;
  const NodeId leader = world.Leader();
  if (leader == NodeId() || settings.in_order == 0) {
    leader_ = {};
    return;
  }
  const raft::Node& raft = world.node(leader).replica().node();
  if (leader != leader_ || raft.current_term() != term_) {
    leader_ = leader;
    term_ = raft.current_term();
    calm_at_ = world.now() + UntilCalm(settings);
    followers_.assign(world.node_count(), Follower{});
    for (std::size_t i = 0; i < followers_.size(); ++i) {
      followers_[i].life = world.node(NodeId{i + 1}).life();
    }
  }
  for (std::size_t i = 0; i < followers_.size(); ++i) {
    const SimNode& node = world.node(NodeId{i + 1});
    const raft::Progress* progress = raft.progress(node.id());
    Follower& follower = followers_[i];
    if (progress == nullptr || !node.running() || node.is_another()) {
      // It may be added yet, or start; what was sent to it before is lost.
      follower.since = world.now() + UntilCalm(settings);
      continue;
    }
    if (world.network().IsHeldUp(leader, node.id()) ||
        world.network().IsHeldUp(node.id(), leader)) {
      // What is sent now arrives after what a fault made late.
      follower.since = world.now() + RoundTrip(settings);
      continue;
    }
    if (world.now() < calm_at_) {
      continue;
    }
    const Index match = progress->match_index();
    if (node.life() != follower.life) {
      follower = {.life = node.life(), .match = match, .since = world.now() + UntilCalm(settings)};
    } else {
      const bool lags = NeedsEntries(raft, *progress, node);
      if (!lags || !follower.lags || match != follower.match) {
        follower.match = match;
        follower.since = std::max(follower.since, world.now());
      }
      follower.lags = lags;
    }
    if (world.now() > std::max(follower.since, calm_at_) + RoundTrip(settings) * 4) {
      throw Violation("followers catch up",
                      absl::StrCat("node ", node.id().value, " stayed at match index ", match.value,
                                   " for more than four round trips, but leader ", leader.value,
                                   " has entries up to index ", raft.log().last_index().value,
                                   " and there is no fault:\n", PostMortem(world)),
                      {{.kind = Evidence::Kind::kLed, .node = leader, .term = term_},
                       {.kind = Evidence::Kind::kStored, .node = node.id()}});
    }
  }
}

}  // namespace lockstep::sim
