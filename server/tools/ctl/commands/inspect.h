// The output of `lockstepctl usage` and `top`, which `bundle` includes.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_INSPECT_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_INSPECT_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "server/tools/ctl/doctor/causes.h"
#include "server/tools/ctl/output/output.h"

namespace lockstep::server::ctl {

// What takes the memory of a member's index, and who holds the cluster's leases.
struct IndexReport {
  v1::IndexUsage parts;
  std::uint64_t leases = 0;
  std::vector<v1::LeaseHolder> holders = {};
};
// Returns nullopt if the member is of release 0.5 or earlier.
std::optional<IndexReport> QueryIndex(net::Client& client, Survey survey, std::uint64_t node,
                                      Duration timeout);

Printed Print(const v1::UsageResponse& usage, bool json,
              const std::optional<IndexReport>& index = std::nullopt,
              const v1::GetLimitsResponse& limits = {});

struct TopOptions {
  std::vector<std::string> by = {"client", "user", "operation", "prefix"};
  std::string sort = "load";
  std::uint32_t limit = 20;
};
Printed Print(const Survey& survey, const ClusterActivity& activity, const TopOptions& options,
              bool json);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_INSPECT_H_
