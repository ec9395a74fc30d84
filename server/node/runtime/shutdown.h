// The first step of a graceful shutdown, before the requests in flight are drained.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_SHUTDOWN_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_SHUTDOWN_H_

#include "core/types.h"
#include "server/node/base/event_log.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

// Transfers leadership if this node leads, so that the others need not detect its absence first. Blocks for up to
// `timeout`.
void TransferLeadershipBeforeStop(const ServiceContext& node, EventLog& log, Duration timeout);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_SHUTDOWN_H_
