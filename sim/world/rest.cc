// The methods of World that check the last phase of a run, in which no client sends a request.

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "core/kv/machine/machine.h"
#include "sim/base/violation.h"
#include "sim/faults/faults.h"
#include "sim/machine/node_services.h"
#include "sim/world/liveness.h"
#include "sim/world/world.h"

namespace lockstep::sim {

void World::CheckAtRest() {
  const std::size_t terms = judge_.terms_led();
  const std::size_t configurations = judge_.configurations().size();
  users_.EndWatches();
  RunUntil(now() + RestTime(plan_.settings) + Microseconds(plan_.settings.election_timeout_us));
  CheckServicesAtRest();
  CheckRetention();
  CheckQuietAtRest();
  if (!MayStopMember(plan_) && (Leader() == NodeId() || judge_.terms_led() != terms ||
                                judge_.configurations().size() != configurations)) {
    throw Violation("stable-leader",
                    "the leader or the configuration changed at rest:\n" + PostMortem(*this));
  }
}

// All users have finished, and their connections have had time to close.
void World::CheckServicesAtRest() {
  const SimTime limit = now() + SettlingBound();
  for (const std::unique_ptr<SimNode>& node : nodes_) {
    while (node->running() && !node->services().HeldResources().empty()) {
      if (now() > limit) {
        throw Violation("resource-bounds", "the services of node " +
                                               std::to_string(node->id().value) + " still hold " +
                                               node->services().HeldResources());
      }
      RunUntil(now() + Microseconds(plan_.settings.election_timeout_us));
    }
  }
}

void World::CheckRetention() {
  const Settings& settings = plan_.settings;
  const Duration timeout = Microseconds(settings.election_timeout_us);
  const Duration age = Microseconds(settings.history_age_us);
  // Waiting for a longer history age would dominate the run's time.
  const bool expires = age != Duration() && age <= timeout * 4;
  const Revision newest = judge_.reference().store().revision();
  const SimTime began = now();
  SimTime swept = began;  // when a compaction was last in progress
  const auto excess = [&]() -> std::string {
    const NodeId leader = Leader();
    if (leader == NodeId()) {
      return "";
    }
    const kv::Machine& machine = node(leader).replica().machine();
    const kv::History& history = machine.store().history();
    const std::uint64_t bytes_max = node(leader).config().history_bytes;
    if (history.is_sweeping()) {
      swept = now();
      return "an unfinished compaction";
    }
    if (!history.keeps_history() || history.compacted() >= newest ||
        machine.auth().HasAlarm(kv::Alarm::Type::kCorrupt)) {
      return "";
    }
    const std::uint64_t kept = newest.value - history.compacted().value;
    if (settings.history_revisions_max != 0 &&
        std::cmp_greater(kept, settings.history_revisions_max)) {
      return absl::StrCat(kept, " revisions, and the limit is ", settings.history_revisions_max);
    }
    return expires ? absl::StrCat("revisions older than ", settings.history_age_us / 1000, " ms")
           : bytes_max != 0 && history.past_bytes() > bytes_max
               ? absl::StrCat(history.past_bytes(), " bytes, and the limit is ", bytes_max)
               : "";
  };
  // A proposal that was lost is repeated after a second. A compaction may need an entry for each change.
  const Duration bound = Seconds(2) + timeout * 10;
  const SimTime limit =
      began + bound + Milliseconds(25) * std::ssize(judge_.reference().store().changes());
  for (std::string found = excess(); !found.empty() && MajorityIsLeft(); found = excess()) {
    if (now() > std::min(limit, swept + bound)) {
      throw Violation("retention", "at rest, the history has " + found);
    }
    RunUntil(now() + timeout);
  }
}

void World::CheckQuietAtRest() {
  const Duration span = Microseconds(2 * plan_.settings.election_timeout_us);
  const std::uint64_t messages = network_.sent();
  const Index committed = judge_.canonical().last_index();
  const Reference& reference = judge_.reference();
  const Revision revision = reference.revision();
  const std::size_t expiries = reference.expiries().size();
  RunUntil(now() + span);
  // Each heartbeat, health check and entry is a few round trips with each node.
  const auto heartbeats = static_cast<std::uint64_t>(
      2 + span.ns * 8 / 7 / Microseconds(plan_.settings.heartbeat_interval_us).ns);
  const std::uint64_t health_checks = plan_.settings.node_tasks != 0 ? 10 * nodes_.size() : 0;
  const std::uint64_t entries = judge_.canonical().last_index().value - committed.value;
  const std::uint64_t allowed = 2 * nodes_.size() * (heartbeats + health_checks + 3 * entries);
  if (network_.sent() - messages > allowed) {
    throw Violation("idleness",
                    absl::StrCat("at rest, the nodes sent ", network_.sent() - messages,
                                 " messages in two election timeouts, but need at most ", allowed));
  }
  if (reference.revision() != revision && reference.expiries().size() == expiries) {
    throw Violation("idleness", "at rest, a key changed although no lease expired",
                    {RevisionEvidence(reference.revision())});
  }
}

// Without this check, nodes that wrongly consider their files corrupt could excuse the loss of the quorum.
void World::CheckFilesAreKept() const {
  const auto has_given_up = [](const auto& node) {
    return node->is_repairing() || node->has_lost_files();
  };
  if (!MayLoseFiles(plan_) && std::ranges::any_of(nodes_, has_given_up)) {
    throw Violation("storage-errors",
                    "a node has given up its intact files:\n" + PostMortem(*this));
  }
}

}  // namespace lockstep::sim
