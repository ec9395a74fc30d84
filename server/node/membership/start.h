// How a program becomes a running node: as the member that its data folder knows, by joining or
// forming a cluster first, or made anew because its files are damaged.

#ifndef LOCKSTEP_SERVER_NODE_MEMBERSHIP_START_H_
#define LOCKSTEP_SERVER_NODE_MEMBERSHIP_START_H_

#include <functional>
#include <memory>
#include <variant>

#include "server/node/base/event_log.h"
#include "server/node/base/host.h"
#include "server/node/base/settings.h"
#include "server/shell/daemon/node.h"

namespace lockstep::server {

// Starts the node of `settings`, which become those of the member that it is. `log` must outlive
// the node. Returns nothing (monostate) if `give_up()` was true before the node had joined.
// REQUIRES: Check(*settings) is OK.
std::variant<std::monostate, std::unique_ptr<Node>, StartFailure> StartMember(
    const Host& host, Settings* settings, NodeLog* log, const NodeEndings& endings,
    const std::function<bool()>& give_up);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_MEMBERSHIP_START_H_
