#include "server/tools/bench/idle.h"

#include <cstdint>

#include "storage/status.h"

namespace lockstep::server::bench {

absl::StatusOr<LoadResult> RunIdle(Api& api, const std::vector<Address>& addresses,
                                   const LoadOptions& options,
                                   const std::vector<ServerProcess>& servers) {
  LOCKSTEP_RETURN_IF_ERROR(GrantLeases(api, addresses, options.leases, options));
  LOCKSTEP_RETURN_IF_ERROR(Pause(options.warmup));
  const std::int64_t seconds = (options.duration.ns - 1) / Seconds(1).ns + 1;
  UsageMeter meter(servers);
  LOCKSTEP_RETURN_IF_ERROR(meter.Begin());
  LOCKSTEP_RETURN_IF_ERROR(Pause(Seconds(seconds)));
  LoadResult result{.operations = static_cast<std::uint64_t>(seconds)};
  LOCKSTEP_ASSIGN_OR_RETURN(result.usage, meter.End());
  result.seconds = result.usage.seconds;
  return result;
}

}  // namespace lockstep::server::bench
