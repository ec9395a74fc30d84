// Makes the trace events of watches. Teller records them.

#ifndef LOCKSTEP_SIM_REPORT_WATCH_TRACE_H_
#define LOCKSTEP_SIM_REPORT_WATCH_TRACE_H_

#include <cstdint>

#include "core/types.h"
#include "core/watch.h"
#include "sim/trace/event.h"

namespace lockstep::sim::story {

Event WatchRequested(NodeId node, WatchStreamId stream, const WatchRequest& request);
Event WatchResponded(NodeId node, const WatchAnswer& response);
Event WatchClosed(NodeId node, WatchStreamId stream);

}  // namespace lockstep::sim::story

#endif  // LOCKSTEP_SIM_REPORT_WATCH_TRACE_H_
