// `lockstepctl user set-limits`, and the output of limits in `user get` and `usage`.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_LIMITS_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_LIMITS_H_

#include <cstddef>
#include <string>

#include "net/proto/limits.pb.h"
#include "server/tools/ctl/command.h"

namespace lockstep::server::ctl {

void AddSetLimits(CLI::App& user, CommandSet& commands);

// Keeps the users that are nearest to one of their limits, in that order.
void KeepFullestUsers(std::size_t count, v1::GetLimitsResponse* limits);
// Returns an empty line and a table of each limit beside its use, or nothing if no user has limits.
std::string LimitsTable(const v1::GetLimitsResponse& limits);
std::string LimitsJson(const v1::LimitedUser& user);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_LIMITS_H_
