// Process faults: crashes, graceful stops and pauses.

#include <cstddef>

#include "sim/faults/faults.h"
#include "sim/faults/nemesis.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {
namespace {

// Restarts are staggered; the last node restarts after Fault::lasts.
void CrashAll(ActiveFault& active) {
  const Nodes& nodes = active.targets.nodes;
  const auto count = static_cast<std::int64_t>(nodes.size());
  for (std::int64_t i = 0; i < count; ++i) {
    active.nemesis.CrashIfRunning(*nodes[static_cast<std::size_t>(i)],
                                  active.fault.lasts * (i + 1) / count);
  }
}

}  // namespace

std::vector<FaultRow> ProcessFaults() {
  return {
      {.kind = FaultKind::kCrash,
       .name = "crash",
       .help = "The node loses power or its process is killed, and it restarts.",
       .node = true,
       .lasts = true,
       .harms_node = true,
       .begin = [](ActiveFault& active) { active.Crash(); }},
      {.kind = FaultKind::kCrashInStorage,
       .name = "crash-in-storage",
       .help = "A crash at the n-th change of the node's disk from now.",
       .node = true,
       .lasts = true,
       .amount = {"change", 1, kMany, DrawBetween<1, 40>},
       .harms_node = true,
       .begin =
           [](ActiveFault& active) {
             if (active.node().has_process()) {
               active.SetDowntime(active.fault.lasts);
               active.node().disk().CutPowerAt(active.Count());
             }
           }},
      {.kind = FaultKind::kCrashInWrite,
       .name = "crash-in-write",
       .help = "A crash just before or just after the next write to the log is stored.",
       .node = true,
       .lasts = true,
       .harms_node = true,
       .begin =
           [](ActiveFault& active) {
             active.SetDowntime(active.fault.lasts);
             active.node().machine().crash_point =
                 active.number % 2 == 0 ? CrashPoint::kBeforeStoring : CrashPoint::kAfterStoring;
           }},
      {.kind = FaultKind::kStop,
       .name = "stop",
       .help = "SIGTERM: the node transfers its leadership, drains, stores a checkpoint and "
               "records the clean stop.",
       .node = true,
       .lasts = true,
       .amount = {"timeout_ms", 1, 60'000,
                  [](Random& random, const Settings& settings) {
                    return random.Between(1, 1 + 4 * settings.election_timeout_us / 1000);
                  }},
       .harms_node = true,
       .begin =
           [](ActiveFault& active) {
             active.SetDowntime(active.fault.lasts);
             active.node().Stop(Milliseconds(active.fault.amount));
           }},

      {.kind = FaultKind::kCrashAll,
       .name = "crash-all",
       .help = "All nodes lose power. Each restarts within the given time.",
       .lasts = true,
       .begin = CrashAll},
      {.kind = FaultKind::kPause,
       .name = "pause",
       .help =
           "The process is paused while its clock runs. It then handles all waiting input as one "
           "batch.",
       .node = true,
       .lasts = true,
       .harms_node = true,
       .begin =
           [](ActiveFault& active) {
             if (active.id == LeaderOf(active.targets.nodes)) {
               active.targets.probes.Count(Probe::kLeaderPaused);
             }
             active.node().machine().Pause();
           },
       .end = [](ActiveFault& active) { active.node().machine().Resume(); }},
      {.kind = FaultKind::kCrashInStart,
       .name = "crash-in-start",
       .help = "A crash, and another one at the n-th change of the disk in the next start.",
       .node = true,
       .lasts = true,
       .amount = {"change", 1, kMany, DrawBetween<1, 60>},
       .harms_node = true,
       .begin =
           [](ActiveFault& active) {
             active.SetDowntime(active.fault.lasts);
             active.node().CutPowerInStart(active.Count());
             active.Crash();
           }},
      {.kind = FaultKind::kCrashInState,
       .name = "crash-in-state",
       .help = "A crash at the n-th change of the next write to `state.db`: a checkpoint, or a "
               "snapshot chunk.",
       .node = true,
       .lasts = true,
       .amount = {"change", 1, kMany, DrawBetween<1, 20>},
       .harms_node = true,
       .begin =
           [](ActiveFault& active) {
             active.SetDowntime(active.fault.lasts);
             active.node().machine().cut_in_state_write = active.Count();
           }},
  };
}

}  // namespace lockstep::sim
