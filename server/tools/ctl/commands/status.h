// `lockstepctl status`, and the remarks on unreachable members that `member list` shares with it.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_STATUS_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_STATUS_H_

#include <optional>
#include <string>
#include <vector>

#include "net/proto/cluster.pb.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/doctor/survey.h"

namespace lockstep::server::ctl {

// The status of the leader, or else of the best-informed member. It shows which members are unreachable.
using ClusterView = std::optional<v1::StatusResponse>;

// Prints one row or JSON object for each endpoint.
Printed Print(const std::vector<EndpointStatus>& responses, bool json,
              const ClusterView& view = std::nullopt);

// Returns the timeout for requesting a view. It is short, because a view only adds remarks to the output.
Duration ViewTimeout(const Context& context);
// Adds "unreachable_members" and "fault_tolerance" to `json` if `view` is set. Returns `json`.
Json& AddAvailability(const ClusterView& view, Json& json);
// Names the unreachable members and the remaining fault tolerance. Returns "" if all members are reachable.
std::string DescribeAvailability(const ClusterView& view);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_STATUS_H_
