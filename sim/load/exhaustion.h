// A client that takes lasting memory or disk space until a node refuses it.

#ifndef LOCKSTEP_SIM_LOAD_EXHAUSTION_H_
#define LOCKSTEP_SIM_LOAD_EXHAUSTION_H_

#include <cstdint>

#include "sim/load/contests.h"

namespace lockstep::sim {

// Throws Violation if a get or a renewal waits for a whole burst of puts.
// REQUIRES: the client's member leads; work takes time.
void ProbeDuringBursts(const Contest& contest);
// Adds watches, then sessions, then keys, and then calls. Throws Violation if a limit is missing, or comes too early.
// REQUIRES: contest.settings.memory_bytes != 0.
void ExhaustMemory(const Contest& contest);
// Logs more than a leader keeps in memory, with commands that a full store accepts.
void LogEmptyDeletes(LoadClient& client, const Settings& settings);
// Logs conditional puts that take `units` of work, and then `puts` small ones. Their keys have kVisitPrefix.
void LogHeavyAndSmallPuts(LoadClient& client, std::int64_t units, std::int64_t puts);
// Deletes the keys of ExhaustMemory(). Throws Violation if the limit outlasts its cause.
void DeleteAndWriteAgain(LoadClient& client, const Settings& settings);
// Adds and deletes keys, so that they fit the index only without their history. Throws Violation if a write fails.
void ReplaceKeys(LoadClient& client, const Settings& settings);
// As ExhaustMemory() and DeleteAndWriteAgain(), with values that cannot be compressed.
// REQUIRES: settings.disk_bytes != 0.
void ExhaustDisk(LoadClient& client, const Settings& settings, Random& random);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_LOAD_EXHAUSTION_H_
