// Lets one simulated cluster be both sides of an import. The target's keys have a prefix and its leases other IDs,
// of which the client knows nothing. Both sides share the revision, so the target cannot advance it.

#ifndef LOCKSTEP_SIM_WORKLOAD_SCRIPTS_NAMESPACE_TRANSPORT_H_
#define LOCKSTEP_SIM_WORKLOAD_SCRIPTS_NAMESPACE_TRANSPORT_H_

#include <cstdint>
#include <memory>
#include <set>
#include <string_view>

#include "net/transport.h"

namespace lockstep::sim {

inline constexpr std::string_view kTargetPrefix = "i/";

// The ID under which the target has a lease of the source, and the reverse.
constexpr std::int64_t OtherSideOf(std::int64_t lease) {
  return lease == 0 ? 0 : lease ^ (std::int64_t{0x5A5} << 48);
}

// The target adds the IDs of its leases to `target_leases`, and the source does not list those.
std::shared_ptr<net::StreamingTransport> AsTarget(std::shared_ptr<net::StreamingTransport> cluster,
                                                  std::set<std::int64_t>* target_leases);
std::shared_ptr<net::StreamingTransport> AsSource(std::shared_ptr<net::StreamingTransport> cluster,
                                                  const std::set<std::int64_t>* target_leases);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_SCRIPTS_NAMESPACE_TRANSPORT_H_
