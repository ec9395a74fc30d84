#include "sim/world/pace.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "core/raft/node.h"
#include "sim/base/violation.h"
#include "sim/world/world.h"

namespace lockstep::sim {
namespace {

// Many round trips, for a leader learns what a link carries from answers; and some time for what a
// fault has lost.
Duration LookedAt(const Settings& settings) {
  const std::int64_t round_trip_us = 2 * (settings.delay_min_us + settings.delay_spread_us) +
                                     2 * (settings.disk_min_us + settings.disk_spread_us);
  return Microseconds(std::max(30 * round_trip_us, 10 * settings.retransmit_timeout_us));
}

// Whether the leader's own settings let it fill such a link.
bool MayFill(const raft::Config& config, const Settings& settings) {
  constexpr std::int64_t kEnough = 64 << 10;
  return static_cast<std::int64_t>(config.append_bytes_max) >= kEnough &&
         static_cast<std::int64_t>(config.append_entries_max) * settings.value_bytes >= kEnough &&
         config.appends_in_flight_max >= 16 &&
         static_cast<std::int64_t>(config.window_bytes_min) >= kEnough;
}

bool HasEntriesFor(const raft::Node& leader, const SimNode& follower) {
  const raft::Progress* progress = leader.progress(follower.id());
  return progress != nullptr && follower.running() && !follower.paused() &&
         !follower.is_another() && !follower.replica().node().installing() &&
         progress->state() != raft::Progress::State::kSnapshot &&
         progress->next_index() <= leader.log().last_index();
}

}  // namespace

void Pace::Look(const World& world) {
  const Settings& settings = world.plan().settings;
  if (settings.link_bytes_per_second == 0) {
    return;
  }
  const NodeId id = world.Leader();
  if (id == NodeId() || world.node(id).paused() ||
      !MayFill(world.node(id).config().raft, settings)) {
    leader_ = {};
    return;
  }
  const raft::Node& leader = world.node(id).replica().node();
  if (id != leader_ || leader.current_term() != term_) {
    leader_ = id;
    term_ = leader.current_term();
    waits_.assign(world.node_count(), Wait());
  }
  for (std::size_t i = 0; i < waits_.size(); ++i) {
    const SimNode& follower = world.node(NodeId{i + 1});
    if (follower.id() == id) {
      continue;
    }
    const Network& network = world.network();
    const std::uint64_t changes =
        network.changes(id, follower.id()) + network.changes(follower.id(), id);
    Wait& wait = waits_[i];
    const bool waits = HasEntriesFor(leader, follower) && !network.IsCut(id, follower.id()) &&
                       !network.IsCut(follower.id(), id);
    const bool goes_on =
        wait.waits && waits && wait.changes == changes && wait.life == follower.life();
    if (goes_on) {
      const Duration idle = world.now() - std::max(wait.seen, wait.busy_until);
      wait.idle = wait.idle + std::max(Duration(), idle);
    } else {
      wait = {.waits = waits, .since = world.now(), .life = follower.life(), .changes = changes};
    }
    wait.seen = world.now();
    wait.busy_until = network.BusyUntil(id, follower.id());
    const Duration waited = world.now() - wait.since;
    if (waited < LookedAt(settings)) {
      continue;
    }
    if (wait.idle > waited / 2) {
      throw Violation(
          "followers get what links carry",
          absl::StrCat("node ", follower.id().value, " waited ", waited.ns / 1'000'000,
                       " ms for entries from leader ", id.value, ", but their link was idle for ",
                       wait.idle.ns / 1'000'000, " ms of that time, which is more than half"),
          {{.kind = Evidence::Kind::kLed, .node = id, .term = term_},
           {.kind = Evidence::Kind::kStored, .node = follower.id()}});
    }
    wait.since = world.now();
    wait.idle = {};
  }
}

}  // namespace lockstep::sim
