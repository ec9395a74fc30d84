// A watch stream whose connection broke stays open on its node until keepalive closes it, and keeps its part of the
// budget for large watch responses. Two such streams delay other watches (docs/reference/memory.md).

#ifndef LOCKSTEP_SIM_CLIENTS_KEEPALIVE_H_
#define LOCKSTEP_SIM_CLIENTS_KEEPALIVE_H_

#include "core/types.h"
#include "core/watch.h"
#include "sim/base/sim_time.h"
#include "sim/machine/node.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

// Keepalive closes the streams of broken connections between these two times.
inline SimTime KeepaliveBegin(const Settings& settings) {
  return SimTime{} + Microseconds(settings.fault_phase_us + 60 * settings.election_timeout_us);
}
inline SimTime KeepaliveEnd(const Settings& settings) {
  return KeepaliveBegin(settings) + Microseconds(settings.election_timeout_us + 1);
}

// Whether a few small events make a large response.
inline bool HasTinyWatchBudget(const SimNode& node) {
  return node.config().watch_limits.large_bytes < WatchLimits().large_bytes;
}

// Whether streams that nobody reads may have delayed a watch on `node` after `since`.
inline bool MayDelayWatches(const SimNode& node, const Settings& settings, SimTime since) {
  return HasTinyWatchBudget(node) && since <= KeepaliveEnd(settings);
}

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CLIENTS_KEEPALIVE_H_
