// Builds the trace events for the execution of committed entries and for watches. TraceRecorder records them.

#ifndef LOCKSTEP_SIM_REPORT_DATA_TRACE_H_
#define LOCKSTEP_SIM_REPORT_DATA_TRACE_H_

#include <vector>

#include "core/types.h"
#include "core/watch.h"
#include "sim/check/model/canonical_log.h"
#include "sim/check/model/reference.h"
#include "sim/trace/event.h"

namespace lockstep::sim::story {

// One event for each lease that expires with the entry at `index`, one if it grants, renews or
// revokes a lease or compacts, and one for each revision that it makes.
// REQUIRES: `reference` has applied that entry of `log`.
std::vector<Event> ExecutionOf(Index index, const CanonicalLog& log, const Reference& reference);

Event WatchRequested(NodeId node, WatchStreamId stream, const WatchRequest& request);
Event WatchResponded(NodeId node, const WatchResponse& response);
Event WatchClosed(NodeId node, WatchStreamId stream);

}  // namespace lockstep::sim::story

#endif  // LOCKSTEP_SIM_REPORT_DATA_TRACE_H_
