// Makes the trace events of watches. Teller records them.

#ifndef LOCKSTEP_SIM_STORY_WATCH_TRACE_H_
#define LOCKSTEP_SIM_STORY_WATCH_TRACE_H_

#include <cstdint>

#include "core/types.h"
#include "core/watch.h"
#include "sim/trace/event.h"

namespace lockstep::sim::story {

// ---- At a node

Event WatchRequested(NodeId node, WatchStreamId stream, const WatchRequest& request);
Event WatchResponded(NodeId node, const WatchAnswer& response);
Event WatchClosed(NodeId node, WatchStreamId stream);

// ---- At a client

Event WatchOpened(std::uint64_t client, NodeId node, WatchStreamId stream);
Event WatchReceived(std::uint64_t client, NodeId node, const WatchAnswer& response);

}  // namespace lockstep::sim::story

#endif  // LOCKSTEP_SIM_STORY_WATCH_TRACE_H_
