// The findings of `lockstepctl doctor`: each is a problem, with its severity and the next step.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_FINDING_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_FINDING_H_

#include <cstdint>
#include <string>
#include <vector>

#include "core/types.h"

namespace lockstep::server::ctl {

enum class Severity : std::uint8_t {
  kWarning,   // the cluster serves all requests
  kCritical,  // requests fail, or data is at risk
};

struct FindingKind {
  const char* name;  // stable, for programs
  Severity severity;
  // The finding also occurs briefly in a healthy cluster: during an election, a restart or a burst of writes.
  bool may_be_transient = false;
};

namespace findings {

using enum Severity;
inline constexpr FindingKind kClusterUnreachable{"cluster-unreachable", kCritical, true};
inline constexpr FindingKind kQuorumLost{"quorum-lost", kCritical, true};
inline constexpr FindingKind kNoFaultTolerance{"no-fault-tolerance", kWarning};
inline constexpr FindingKind kMemberUnreachable{"member-unreachable", kWarning, true};
inline constexpr FindingKind kMemberPartitioned{"member-partitioned", kWarning, true};
inline constexpr FindingKind kPeerLinkDown{"peer-link-down", kWarning, true};
inline constexpr FindingKind kClientPortUnreachable{"client-port-unreachable", kWarning, true};
inline constexpr FindingKind kMemberLagging{"member-lagging", kWarning, true};
inline constexpr FindingKind kSlowDisk{"slow-disk", kWarning};
inline constexpr FindingKind kDiskStalled{"disk-stalled", kCritical};
inline constexpr FindingKind kSlowRequests{"slow-requests", kWarning};
inline constexpr FindingKind kMemberStarved{"member-starved", kWarning};
inline constexpr FindingKind kFailedLogins{"failed-logins", kWarning};
inline constexpr FindingKind kWrongClock{"wrong-clock", kWarning};
inline constexpr FindingKind kRepeatedLists{"repeated-lists", kWarning};
inline constexpr FindingKind kDiskFilling{"disk-filling", kWarning};
inline constexpr FindingKind kNoSnapshotSpace{"no-snapshot-space", kWarning};
inline constexpr FindingKind kQuotaFilling{"quota-filling", kWarning};
inline constexpr FindingKind kMemoryFilling{"memory-filling", kWarning};
inline constexpr FindingKind kNoSpace{"no-space", kCritical};
inline constexpr FindingKind kCertificateExpiring{"certificate-expiring", kWarning};
inline constexpr FindingKind kCertificateExpired{"certificate-expired", kCritical};
inline constexpr FindingKind kCertificateInvalid{"certificate-invalid", kWarning, true};
inline constexpr FindingKind kPeerAuthMissing{"peer-auth-missing", kWarning};
inline constexpr FindingKind kPeerCaShared{"peer-ca-shared", kWarning};
inline constexpr FindingKind kVersionMismatch{"version-mismatch", kWarning};
inline constexpr FindingKind kSettingMismatch{"setting-mismatch", kWarning};
inline constexpr FindingKind kDigestMismatch{"digest-mismatch", kCritical};
inline constexpr FindingKind kBackupOverdue{"backup-overdue", kWarning};
inline constexpr FindingKind kBackupFailing{"backup-failing", kWarning};
inline constexpr FindingKind kStandbyLagging{"standby-lagging", kWarning};
inline constexpr FindingKind kStandbyDiverged{"standby-diverged", kCritical};
inline constexpr FindingKind kPredecessorUnfenced{"predecessor-unfenced", kCritical};
inline constexpr FindingKind kSwitchoverUnfinished{"switchover-unfinished", kCritical, true};
inline constexpr FindingKind kAlarmRaised{"alarm-raised", kCritical};
inline constexpr FindingKind kOtherCluster{"other-cluster", kCritical};
inline constexpr FindingKind kMemberTrouble{"member-trouble", kWarning, true};

}  // namespace findings

// What explains a shortage of space.
enum class SpaceCause : std::uint8_t {
  kNone,  // nothing that clients have stored
  kBytes,
  kLiveBytes,
  kKeys,
  kVersions,
  kLeases,
  kWatches,
};

struct Finding {
  const FindingKind* kind = nullptr;
  std::uint64_t node = 0;  // 0: not specific to one member
  std::string message;
  std::string next_step;
  SpaceCause space_cause = SpaceCause::kNone;
};
using Findings = std::vector<Finding>;

// For messages: "250 ms", "12 s", "5 min", "3 h", "20 days"; "12 KiB", "1.5 MiB"; "node 1", "nodes 1, 2".
std::string FormatDuration(Duration time);
std::string FormatSize(std::uint64_t bytes);
std::string FormatNodes(const std::vector<std::uint64_t>& nodes);
// For tables: "12 B", "1.5 KiB", "2.0 GiB".
std::string FormatBytes(std::uint64_t bytes);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_FINDING_H_
