// The thresholds and rules that `lockstepctl doctor`, `status` and the metrics share. A test compares
// server/packaging/monitoring/alerts.yml with the constants.

#ifndef LOCKSTEP_SERVER_NODE_BASE_HEALTH_RULES_H_
#define LOCKSTEP_SERVER_NODE_BASE_HEALTH_RULES_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "core/types.h"
#include "net/proto/cluster.pb.h"

namespace lockstep::server {

inline constexpr int kUnreachableAfterElectionTimeouts = 3;
inline constexpr Duration kSlowLogSync = Milliseconds(100);
inline constexpr Duration kStalledLogSync = Seconds(5);
inline constexpr Duration kCertificateWarning = Seconds(2'592'000);  // 30 days
inline constexpr int kBackupOverdueAfterIntervals = 2;

// In all releases, the entry of StatusResponse.troubles (a node's diagnostics) that reports a missing leader has this
// prefix.
inline constexpr char kNoLeaderPrefix[] = "no leader: ";

// Returns the default for members of release 0.2 and earlier, which do not report their election timeout.
Duration ElectionTimeoutOf(const v1::StatusResponse& status);

// Returns null if the responding node does not know that member.
const v1::Member* FindMember(const v1::StatusResponse& status, std::uint64_t node);

// Returns the time since the member last responded to the leader, or nullopt if `status` does not have it.
std::optional<Duration> SilenceOf(const v1::StatusResponse& status, std::uint64_t node);

// Whether the responding node cannot reach the member. A leader judges by its responses, any other
// node by its connection.
bool IsUnreachable(const v1::StatusResponse& status, const v1::Member& member);
std::vector<std::uint64_t> UnreachableMembers(const v1::StatusResponse& status);

struct VoterCount {
  int all = 0;
  int reachable = 0;

  int quorum() const { return all / 2 + 1; }
  // How many more voters may fail. Negative without a quorum.
  int fault_tolerance() const { return reachable - quorum(); }
};
// During a membership change, counts the voters of the new configuration.
VoterCount CountVoters(const v1::StatusResponse& status,
                       const std::vector<std::uint64_t>& unreachable);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BASE_HEALTH_RULES_H_
