// Draws what the clients of a seed ask for. A workload that comes later brings a function of its
// own with a stream of its own, so that seeds keep the operations that they have.

#ifndef LOCKSTEP_SIM_PLAN_GENERATE_OPERATIONS_H_
#define LOCKSTEP_SIM_PLAN_GENERATE_OPERATIONS_H_

#include <cstdint>
#include <vector>

#include "core/random.h"
#include "sim/plan/operation.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

// Reads and writes of single keys, and transactions. `parent` is the parent of their stream.
std::vector<PlannedOperation> DrawOperations(const Settings& settings,
                                             std::int64_t operations_per_second,
                                             const Random& parent);

// Ranges, leases and compaction, in most runs.
std::vector<PlannedOperation> DrawStoreOperations(const Settings& settings, Random random);

// Some operations of both kinds for the liveness phase.
std::vector<PlannedOperation> DrawLivenessLoad(const Settings& settings, const Random& parent);

// Long histories, in some runs: many puts at once, several times in a row, and soon their compaction.
std::vector<PlannedOperation> DrawLongHistories(const Settings& settings, Random random);

// Jumps of the revision, in some runs.
std::vector<PlannedOperation> DrawAdvances(const Settings& settings, Random random);

// A transaction of more than 65,536 changes, in few runs: it makes a run ten times as slow.
std::vector<PlannedOperation> DrawLargeRevision(const Settings& settings, Random random);

// Those who watch, in most runs.
std::vector<PlannedOperation> DrawWatches(const Settings& settings, Random random);

// Lets reads ask for other consistencies than the default, in most runs.
void DrawConsistencies(const Settings& settings, Random random,
                       std::vector<PlannedOperation>& operations);

// Scripts of users of the gRPC APIs, in half of the runs. Each run has a mix of its own.
std::vector<PlannedOperation> DrawScripts(const Settings& settings, bool is_dense, Random random);

// Reads of everything but keys: read-only transactions, leases and sessions.
std::vector<PlannedOperation> DrawInspections(const Settings& settings, Random random);

// An operator who revokes other clients' leases and deletes their keys, during the faults.
std::vector<PlannedOperation> DrawInterference(const Settings& settings, Random random);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PLAN_GENERATE_OPERATIONS_H_
