// A plan under construction, and the steps that draw.cc applies to generate it from a seed. The steps leave faults and
// operations unsorted.

#ifndef LOCKSTEP_SIM_PLAN_GENERATE_DRAFT_H_
#define LOCKSTEP_SIM_PLAN_GENERATE_DRAFT_H_

#include <cstdint>
#include <vector>

#include "core/random.h"
#include "sim/faults/faults.h"
#include "sim/plan/generate/draw.h"
#include "sim/plan/plan.h"

namespace lockstep::sim::generate {

// The independent random streams of a seed. Changing a number changes the plans that seeds generate.
enum Stream : std::uint64_t {
  kShape = 1,
  kRaftSettings,
  kNetworkSettings,
  kDiskSettings,
  kClocks,
  kOperations,
  kStalledLeaders,
  kVictims,
  kNodeLossBeforeHealing,
  kFirstStarts,
  kLongIsolation,
  kOperators,
  kReads,
  kLeaderLeases,
  kSnapshots,
  kRepair,
  kLastingFaults,
  kOwnLimits,
  kUpgrade,
  kStandaloneRuns,
  kOvertakenLeaders,
  kStore,
  kServices = 70,
  kScripts,
  kValues = 78,
  kMembership = 80,
  kTriggers = 85,
  kCorrelation,
  kBounds,
  kInspections,
  kCutsAfterFailedSyncs = 90,
  kUsers,
  kApplication,
  kDensity,
  kLivenessLoad,
  kFaultyMinority,
  kBuggify,
  kInterference,
  kStalls,
  kFaults = 100,  // plus the kind
  kFocus = 1000,
  kSaturated = 2000,
  kSpilledLog,
  kProcedures,
  kDate = 2100,
};

struct Draft : Plan {
  // Both overloads return a reference that is valid until the next call.
  Fault& Add(FaultKind kind, std::int64_t at_us, std::uint64_t node, std::int64_t lasts_us = 0) {
    return faults.emplace_back(Fault{.at = SimTime{} + Microseconds(at_us),
                                     .kind = kind,
                                     .node = node,
                                     .lasts = Microseconds(RowOf(kind).lasts ? lasts_us : 0)});
  }
  // Picks a random client and one random key.
  PlannedOperation& Add(ClientAction action, std::int64_t at_us, Random& random) {
    return operations.emplace_back(PlannedOperation{.at = SimTime{} + Microseconds(at_us),
                                                    .client = DrawClient(random),
                                                    .action = action,
                                                    .keys = {DrawKey(random)}});
  }
  std::uint64_t DrawClient(Random& random) const {
    return random.Below(static_cast<std::uint64_t>(settings.clients));
  }
  std::uint64_t DrawKey(Random& random) const {
    return random.Below(static_cast<std::uint64_t>(settings.keys));
  }
  std::uint64_t nodes() const { return static_cast<std::uint64_t>(settings.nodes); }

  // A dense plan has a shorter fault phase, with more faults and fewer operations in each second.
  bool is_dense = false;
  bool is_benchmark = false;                // only the simplest operations and scenarios
  std::vector<std::uint64_t> victims = {};  // initial members whose files may be corrupted
};

// Adds the client operations. Here and below, `seed` is the parent of all streams.
void AddOperations(const Random& seed, std::int64_t per_second, Draft& plan);

// Makes a plan that has only its settings a focused one. This may change the number of nodes.
void DrawFocus(Random random, Draft& plan);

// Replaces the settings of such a plan with those of finite machines, and gives it a saturated phase.
void DrawSaturated(Random random, Draft& plan);

// Adds faults of a few random kinds. `density` multiplies their rates.
void AddRandomFaults(const Random& seed, Budget budget, std::int64_t density, Draft& plan);

// Gives a plan that has only its settings further clusters, and the steps of an operator's procedure.
void DrawProcedure(Random random, Draft& plan);

// Adds combinations of faults, and specializes some plans for one feature.
void AddScenarios(const Random& seed, Draft& plan);

// Draws how the cluster bootstraps and which API its operators use. Adds faults during the bootstrap, joins
// and repairs, which are too short for faults at random times.
void DrawMembership(Random random, Draft& plan);

// In most plans, faults of a minority last through the liveness phase.
void KeepMinorityFaulty(Random random, Draft& plan);

// Replaces the plan's operations with the application's, and adds client faults. Resets the settings that would change
// the API's guarantees.
void AdaptToApplication(const Application& application, Random random, Draft& plan);

// Adds the built-in state machine and its clients to some plans.
void AddCounters(Random random, Draft& plan);

}  // namespace lockstep::sim::generate

#endif  // LOCKSTEP_SIM_PLAN_GENERATE_DRAFT_H_
