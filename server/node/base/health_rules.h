// The definition of health and the thresholds that `lockstepctl doctor`, `status`, the health checks and the metrics
// share. A test compares server/packaging/monitoring/alerts.yml with the constants.

#ifndef LOCKSTEP_SERVER_NODE_BASE_HEALTH_RULES_H_
#define LOCKSTEP_SERVER_NODE_BASE_HEALTH_RULES_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "core/replica.h"
#include "core/types.h"
#include "net/proto/cluster.pb.h"

namespace lockstep::server {

inline constexpr int kUnreachableAfterElectionTimeouts = 3;
inline constexpr Duration kSlowLogSync = Milliseconds(100);
inline constexpr Duration kStalledLogSync = Seconds(5);
inline constexpr Duration kCertificateWarning = Seconds(2'592'000);  // 30 days
inline constexpr int kBackupOverdueAfterIntervals = 2;
inline constexpr Duration kStandbyLag = Seconds(30);
inline constexpr std::uint32_t kStarvedPercent = 50;
inline constexpr std::uint64_t kManyFailedLogins = 5;
inline constexpr Duration kWrongClock = Seconds(1);

// In all releases, the entry of StatusResponse.troubles that reports a missing leader has this prefix.
inline constexpr char kNoLeaderPrefix[] = "no leader: ";

// A reason why a member is not healthy. Lack of space is none: the member must stay in service for reads and deletes.
enum class HealthProblem : std::uint8_t {
  kOtherCluster,
  kInconsistent,
  kNoLeader,
  kReplaying,
  kDiskStalled,
  kPartitioned,  // it hears its leader, but cannot respond
  kLagging,
  kCorruptAlarm,
  kFenced,
  kUnprotected,
};
// As `lockstepctl status` prints it, such as "no leader".
const char* NameOf(HealthProblem problem);

// Returns the member's problems, causes before their effects. A member is healthy if it has none.
std::vector<HealthProblem> HealthProblems(const v1::StatusResponse& status);
// The same from a replica's status, which never yields kPartitioned or kUnprotected.
std::vector<HealthProblem> HealthProblems(const Status& status, bool is_of_other_cluster);
// Sets the fields that HealthProblems() reads, except for the members.
void EncodeHealth(const Status& status, bool is_of_other_cluster, v1::StatusResponse* response);

// Returns the default if the status has no election timeout.
Duration ElectionTimeoutOf(const v1::StatusResponse& status);

// Returns null if the responding node does not know that member.
const v1::Member* FindMember(const v1::StatusResponse& status, std::uint64_t node);

// Returns the time since the member last responded to the leader, or nullopt if `status` does not have it.
std::optional<Duration> SilenceOf(const v1::StatusResponse& status, std::uint64_t node);

// Whether the responding node cannot reach the member. A leader judges by its responses, any other
// node by its connection.
bool IsUnreachable(const v1::StatusResponse& status, const v1::Member& member);
std::vector<std::uint64_t> UnreachableMembers(const v1::StatusResponse& status);

// Whether the responding node knows that the member lags. A leader knows that of all members that it reaches, any other
// node only of itself.
bool IsLagging(const v1::StatusResponse& status, const v1::Member& member);
// Returns the other members that are unreachable or lag, and so do not help to commit a write.
std::vector<std::uint64_t> UnavailableMembers(const v1::StatusResponse& status);

struct VoterCount {
  int all = 0;
  int available = 0;

  int quorum() const { return all / 2 + 1; }
  // How many more voters may fail. Negative without a quorum.
  int fault_tolerance() const { return available - quorum(); }
};
// During a membership change, counts the voters of the new configuration.
VoterCount CountVoters(const v1::StatusResponse& status,
                       const std::vector<std::uint64_t>& unavailable);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BASE_HEALTH_RULES_H_
