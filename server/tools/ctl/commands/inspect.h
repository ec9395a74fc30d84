// The output of `lockstepctl usage` and `top`, which `bundle` includes.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_INSPECT_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_INSPECT_H_

#include <cstdint>
#include <string>
#include <vector>

#include "server/tools/ctl/doctor/causes.h"
#include "server/tools/ctl/output/output.h"

namespace lockstep::server::ctl {

Printed Print(const v1::UsageResponse& usage, bool json);

struct TopOptions {
  std::vector<std::string> by = {"client", "user", "operation", "prefix"};
  std::string sort = "load";
  std::uint32_t limit = 20;
};
Printed Print(const Survey& survey, const ClusterActivity& activity, const TopOptions& options,
              bool json);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_INSPECT_H_
