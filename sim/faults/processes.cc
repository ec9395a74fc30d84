// Faults of processes: power cuts at every moment, and standing still.

#include <cstddef>

#include "sim/faults/faults.h"
#include "sim/faults/nemesis.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {
namespace {

// Each node takes its own time to start, the last one all of it.
void CrashAll(Strike& strike) {
  const Nodes& nodes = strike.at.nodes;
  const auto count = static_cast<std::int64_t>(nodes.size());
  for (std::int64_t i = 0; i < count; ++i) {
    strike.nemesis.CrashIfRunning(*nodes[static_cast<std::size_t>(i)],
                                  strike.fault.lasts * (i + 1) / count);
  }
}

}  // namespace

std::vector<FaultRow> ProcessFaults() {
  return {
      // The power of `node` is cut; it starts again after `lasts`.
      {.kind = FaultKind::kCrash,
       .name = "crash",
       .node = true,
       .lasts = true,
       .harms_node = true,
       .begin = [](Strike& strike) { strike.Crash(); }},
      // The same in the middle of a storage operation: at the `amount`-th change that its disk is
      // asked for from then on.
      {.kind = FaultKind::kCrashInStorage,
       .name = "crash-in-storage",
       .node = true,
       .lasts = true,
       .amount = "change",
       .amount_min = 1,
       .amount_max = kMany,
       .harms_node = true,
       .draw_amount = [](Random& random, const Settings&) { return random.Between(1, 40); },
       .begin =
           [](Strike& strike) {
             if (strike.node().has_process()) {
               strike.StaysDownFor(strike.fault.lasts);
               strike.node().CutPowerAtChange(strike.Count());
             }
           }},
      // The same with a write to log.db under way, when there next is one.
      {.kind = FaultKind::kCrashInWrite,
       .name = "crash-in-write",
       .node = true,
       .lasts = true,
       .harms_node = true,
       .begin =
           [](Strike& strike) {
             strike.StaysDownFor(strike.fault.lasts);
             strike.node().CrashAt(strike.number % 2 == 0 ? CrashPoint::kBeforeStoring
                                                          : CrashPoint::kAfterStoring);
           }},
      // `node` gets SIGTERM, with a shutdown timeout of `amount` milliseconds.
      {.kind = FaultKind::kStop,
       .name = "stop",
       .node = true,
       .lasts = true,
       .amount = "timeout_ms",
       .amount_min = 1,
       .amount_max = 60'000,
       .harms_node = true,
       .draw_amount =
           [](Random& random, const Settings& settings) {
             return random.Between(1, 1 + 4 * settings.election_timeout_us / 1000);
           },
       .begin =
           [](Strike& strike) {
             strike.StaysDownFor(strike.fault.lasts);
             strike.node().Stop(Milliseconds(strike.fault.amount));
           }},

      // The power of every node is cut; each starts after up to `lasts`.
      {.kind = FaultKind::kCrashAll, .name = "crash-all", .lasts = true, .begin = CrashAll},
      // The process of `node` stands still while its clock runs.
      {.kind = FaultKind::kPause,
       .name = "pause",
       .node = true,
       .lasts = true,
       .harms_node = true,
       .begin =
           [](Strike& strike) {
             if (strike.id == LeaderOf(strike.at.nodes)) {
               strike.at.probes.Count(Probe::kLeaderPaused);
             }
             strike.node().Pause();
           },
       .end = [](Strike& strike) { strike.node().Resume(); }},
      // The power of `node` is cut, and once more in its next start, at the `amount`-th change that
      // its disk is asked for.
      {.kind = FaultKind::kCrashInStart,
       .name = "crash-in-start",
       .node = true,
       .lasts = true,
       .amount = "change",
       .amount_min = 1,
       .amount_max = kMany,
       .harms_node = true,
       .draw_amount = [](Random& random, const Settings&) { return random.Between(1, 60); },
       .begin =
           [](Strike& strike) {
             strike.StaysDownFor(strike.fault.lasts);
             strike.node().CutPowerInStart(strike.Count());
             strike.Crash();
           }},
      // The power of `node` is cut at the `amount`-th change of its next write to state.db: a
      // checkpoint, or a part of a snapshot.
      {.kind = FaultKind::kCrashInState,
       .name = "crash-in-state",
       .node = true,
       .lasts = true,
       .amount = "change",
       .amount_min = 1,
       .amount_max = kMany,
       .harms_node = true,
       .draw_amount = [](Random& random, const Settings&) { return random.Between(1, 20); },
       .begin =
           [](Strike& strike) {
             strike.StaysDownFor(strike.fault.lasts);
             strike.node().CutPowerInStateWrite(strike.Count());
           }},
  };
}

}  // namespace lockstep::sim
