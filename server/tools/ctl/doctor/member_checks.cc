// Checks the status that each member reports. Fields that an earlier release lacks yield no finding.

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <cstdlib>
#include <map>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "server/node/base/health_rules.h"
#include "server/node/base/text.h"
#include "server/tools/ctl/doctor/doctor.h"
#include "server/tools/ctl/doctor/space_checks.h"

namespace lockstep::server::ctl {
namespace {

using Responses = std::vector<const v1::StatusResponse*>;
using NodesByValue = std::map<std::string, std::vector<std::uint64_t>>;

constexpr char kResolveDigests[] =
    "Start any member that is down: a majority then repairs the member that differs. Otherwise "
    "save each member's data with 'lockstepctl --endpoints MEMBER snapshot save --allow-stale "
    "FILE', "
    "and run 'lockstepctl recover' on the member whose data is right (troubleshooting.md).";

void CheckLogSyncs(const v1::StatusResponse& status, Findings* found) {
  const std::uint64_t id = status.node_id();
  const std::string next_step = absl::StrCat(
      "Check its disk with 'iostat -x 1' and 'dmesg', and move other load off it, or move the "
      "member to a faster disk.",
      status.role() == v1::LEADER && CountVoters(status, {}).all > 1
          ? " It is the leader: run 'lockstepctl leader transfer'."
          : "");
  const Duration in_flight{status.log_sync_in_flight_ns()};
  const Duration median{status.log_sync_median_ns()};
  if (in_flight >= kStalledLogSync) {
    found->push_back({&findings::kDiskStalled, id,
                      absl::StrCat("a log sync of node ", id, " has been in flight for ",
                                   FormatDuration(in_flight), ", so it acknowledges no write"),
                      next_step});
  } else if (status.disk_stalled()) {
    found->push_back(
        {&findings::kDiskStalled, id,
         absl::StrCat("the disk of node ", id, " has blocked writes for disk-stall-timeout-ms"),
         next_step});
  } else if (median >= kSlowLogSync) {
    found->push_back({&findings::kSlowDisk, id,
                      absl::StrCat("the recent log syncs of node ", id, " took a median of ",
                                   FormatDuration(median)),
                      next_step});
  }
}

void CheckStalls(const v1::StatusResponse& status, Findings* found) {
  if (status.stalled_percent() < kStarvedPercent) {
    return;
  }
  const bool leads = status.role() == v1::LEADER && CountVoters(status, {}).all > 1;
  found->push_back(
      {&findings::kMemberStarved, status.node_id(),
       absl::StrCat("node ", status.node_id(), " was kept from running for ",
                    status.stalled_percent(), " % of the last seconds",
                    leads ? "; it is the leader, so the requests of all members wait for it" : ""),
       absl::StrCat(leads ? "Run 'lockstepctl leader transfer'. " : "",
                    "Raise or remove its CPU limit (see nr_throttled in its cgroup's cpu.stat), "
                    "and check its machine's load, steal time and swapping with 'vmstat 1'.")});
}

void CheckLogins(const v1::StatusResponse& status, Findings* found) {
  if (status.failed_logins() >= kManyFailedLogins) {
    found->push_back(
        {&findings::kFailedLogins, status.node_id(),
         absl::StrCat(
             status.failed_logins(), " logins at node ", status.node_id(),
             " failed in the last 20 s; each costs a password hash, for which other logins wait"),
         "Correct the client's password, or block the client. 'lockstepctl top' and the log event "
         "login-failed name it and its user."});
  }
}

void CheckClock(const v1::StatusResponse& status, Findings* found) {
  const std::int64_t offset = status.clock_offset_ns();
  const double seconds = std::abs(static_cast<double>(offset)) / 1e9;
  if (offset >= kWrongClock.ns || offset <= -kWrongClock.ns) {
    found->push_back(
        {&findings::kWrongClock, status.node_id(),
         absl::StrCat("the wall clock of node ", status.node_id(), " is ",
                      absl::StrFormat("%.0f s ", seconds), offset > 0 ? "ahead of" : "behind",
                      " that of the other members, so valid JWTs and certificates may be refused"),
         "Check it with 'timedatectl', and run NTP on all members. No restart is needed."});
  }
}

// Members cannot notice an error that all their clocks share.
void CheckSharedClock(const Survey& survey, const v1::StatusResponse& view, Findings* found) {
  constexpr Duration kDifferenceMax = Seconds(600);  // far longer than a survey takes
  const double seconds =
      (static_cast<double>(view.unix_time_ns()) - static_cast<double>(view.clock_offset_ns()) -
       static_cast<double>(survey.unix_time.ns)) /
      1e9;
  if (view.unix_time_ns() != 0 && survey.unix_time != Duration() &&
      std::abs(seconds) * 1e9 > static_cast<double>(kDifferenceMax.ns)) {
    found->push_back(
        {&findings::kWrongClock, 0,
         absl::StrCat("the members' wall clocks are ",
                      absl::StrFormat("%.0f s ", std::abs(seconds)),
                      seconds > 0 ? "ahead of" : "behind", " that of this machine"),
         "Check them and this machine's with 'timedatectl', and run NTP. No restart is needed."});
  }
}

void CheckCertificates(const v1::StatusResponse& status, Findings* found) {
  constexpr std::int64_t kCentury = std::int64_t{100} * 365 * 86'400;  // a Duration holds no more
  for (const v1::CertificateExpiry& certificate : status.certificates()) {
    if (!certificate.error().empty()) {
      found->push_back({&findings::kCertificateInvalid, status.node_id(),
                        absl::StrCat(certificate.setting(), " of node ", status.node_id(), ": ",
                                     certificate.error()),
                        "Correct the files (security.md). Until then, restart no member: open "
                        "connections still work."});
    }
    const std::int64_t seconds = std::clamp(certificate.expires_in_seconds(), -kCentury, kCentury);
    const bool is_overdue = certificate.has_renewal_due_in_seconds()
                                ? certificate.renewal_due_in_seconds() < 0
                                : Seconds(seconds) < kCertificateWarning;
    if (seconds > 0 && !is_overdue) {
      continue;
    }
    const std::string time = FormatDuration(Seconds(std::abs(seconds)));
    found->push_back(
        {seconds <= 0 ? &findings::kCertificateExpired : &findings::kCertificateExpiring,
         status.node_id(),
         absl::StrCat("a certificate in ", certificate.setting(), " of node ", status.node_id(),
                      seconds <= 0 ? " expired " + time + " ago, so new connections fail"
                                   : " is overdue for renewal; the file expires in " + time),
         "Renew the certificates in the file, including those of CAs, or remove a CA that is no "
         "longer used. lockstepd loads the file within seconds, without a restart (security.md)."});
  }
}

void CheckBackup(const v1::StatusResponse& status, Findings* found) {
  if (!status.has_backup()) {
    return;
  }
  const v1::BackupStatus& backup = status.backup();
  const std::uint64_t id = status.node_id();
  const std::string directory = Quoted(backup.directory());
  const std::string next_step =
      absl::StrCat("Make sure that ", directory,
                   " is writable (in systemd's sandbox: backup.md) and has free space, and that "
                   "the member has a leader; it retries automatically. Until then, run "
                   "'lockstepctl snapshot save FILE'.");
  if (!backup.error().empty()) {
    found->push_back({&findings::kBackupFailing, id,
                      absl::StrCat("the last backup of node ", id, " failed: ", backup.error()),
                      next_step});
  }
  const Duration interval{backup.interval_ns()};
  const Duration age{backup.has_age_ns() ? backup.age_ns() : status.uptime_ns()};
  if (age / kBackupOverdueAfterIntervals > interval) {
    found->push_back(
        {&findings::kBackupOverdue, id,
         absl::StrCat("node ", id, " has no verified backup in ", directory, " from the last ",
                      FormatDuration(age), "; its interval is ", FormatDuration(interval)),
         next_step});
  }
}

// Reports the member's diagnostics that no other finding covers.
void CheckDiagnostics(const v1::StatusResponse& status, Findings* found) {
  const std::uint64_t id = status.node_id();
  for (int i = 0; i < status.troubles_size(); ++i) {
    const std::string message = absl::StrCat("node ", id, " reports: ", status.troubles(i));
    if (i == 0 && status.inconsistent()) {
      found->push_back({&findings::kDigestMismatch, id, message, kResolveDigests});
    } else if (!status.troubles(i).starts_with(kNoLeaderPrefix)) {
      found->push_back(
          {status.other_cluster() ? &findings::kOtherCluster : &findings::kMemberTrouble, id,
           message, "Follow the advice in this message; its log has details."});
    }
  }
}

void CheckAlarms(const v1::StatusResponse& view, Findings* found) {
  for (const v1::RaisedAlarm& alarm : view.alarms()) {
    found->push_back({&findings::kAlarmRaised, alarm.node_id(),
                      absl::StrCat("the alarm ", alarm.type(), " was raised for node ",
                                   alarm.node_id(), ", so the cluster refuses writes"),
                      "Remove its cause, then run 'lockstepctl alarm disarm'."});
  }
}

// Only a leader reports the lag.
void CheckStandby(const v1::StandbyStatus& standby, Findings* found) {
  const std::string other = Quoted(absl::StrJoin(standby.urls(), ","));
  if (standby.switching()) {
    found->push_back({&findings::kSwitchoverUnfinished, 0,
                      absl::StrCat("the switchover with ", other,
                                   " is unfinished, so neither cluster may accept writes"),
                      "Run 'lockstepctl standby switchover' again, with the same --to, or add "
                      "--undo (standby.md)."});
  }
  for (const v1::StandbyStatus::Predecessor& predecessor : standby.predecessors()) {
    if (!predecessor.problem().empty()) {
      found->push_back({&findings::kPredecessorUnfenced, 0,
                        absl::StrCat("this cluster cannot rule out writes at its predecessor ",
                                     Quoted(absl::StrJoin(predecessor.urls(), ",")), ": ",
                                     Quoted(predecessor.problem())),
                        "Let this cluster reach it. Or save any writes that only it has, stop it "
                        "for good, and run 'lockstepctl standby retire' "
                        "(standby.md)."});
    }
  }
  if (!standby.divergence().empty()) {
    found->push_back(
        {&findings::kStandbyDiverged, 0,
         absl::StrCat("this cluster differs from ",
                      standby.urls().empty() ? "the active one" : other,
                      ", and nothing is copied: ", Quoted(standby.divergence())),
         "Decide which of the two has the right data, and fill the other one again (standby.md)."});
  } else if (standby.lag_ns() > kStandbyLag.ns) {
    found->push_back(
        {&findings::kStandbyLagging, 0,
         absl::StrCat("the copy between this cluster and ", other,
                      " may lack the writes of the last ", FormatDuration({standby.lag_ns()}),
                      standby.error().empty() ? "" : ": " + Quoted(standby.error())),
         "Run 'lockstepctl standby status'. Without an error, the copy is still loading a "
         "snapshot, or is "
         "slower than the writes (standby.md)."});
  }
}

void CheckPeerPorts(const Responses& members, Findings* found) {
  std::map<v1::PeerPortRisk::Cause, std::vector<std::uint64_t>> by_cause;
  for (const v1::StatusResponse* const status : members) {
    if (!status->peer_port_risk().local_only()) {
      by_cause[status->peer_port_risk().cause()].push_back(status->node_id());
    }
  }
  if (const auto& nodes = by_cause[v1::PeerPortRisk::NO_PEER_CERTIFICATES]; !nodes.empty()) {
    found->push_back(
        {&findings::kPeerAuthMissing, 0,
         absl::StrCat("authentication is enabled without peer certificates on ", FormatNodes(nodes),
                      ", so anyone who reaches the peer port can pose as a member and bypass it"),
         "Upgrade all members beyond release 0.5, after which they authenticate each other. "
         "Until then, let only members reach the peer port."});
  }
  if (const auto& nodes = by_cause[v1::PeerPortRisk::SHARED_CA]; !nodes.empty()) {
    found->push_back(
        {&findings::kPeerCaShared, 0,
         absl::StrCat("one CA is in both trusted-ca-file and peer-trusted-ca-file of ",
                      FormatNodes(nodes),
                      ", so every client certificate can pose as a member and bypass "
                      "authentication"),
         "Upgrade all members beyond release 0.5, or give them a CA of their own (security.md)."});
  }
}

// "1000 on nodes 1, 2; 500 on node 3"
std::string ListValues(const NodesByValue& values) {
  return absl::StrJoin(values, "; ", [](std::string* text, const auto& each) {
    absl::StrAppend(text, each.first, " on ", FormatNodes(each.second));
  });
}

void CompareDigests(const Responses& members, Findings* found) {
  std::map<std::uint64_t, NodesByValue> by_index;
  for (const v1::StatusResponse* const own : members) {
    if (std::any_of(members.begin(), members.end(), [own](const v1::StatusResponse* other) {
          return DigestsDiffer(*own, *other);
        })) {
      by_index[own->applied_index()][absl::StrFormat("%016x", own->digest())].push_back(
          own->node_id());
    }
  }
  for (const auto& [index, digests] : by_index) {
    found->push_back({&findings::kDigestMismatch, 0,
                      absl::StrCat("members hold different data at index ", index,
                                   ": the digest is ", ListValues(digests)),
                      kResolveDigests});
  }
}

void CompareVersionsAndSettings(const Responses& members, Findings* found) {
  NodesByValue versions;
  std::map<std::string, NodesByValue> settings;
  for (const v1::StatusResponse* const status : members) {
    versions[status->version()].push_back(status->node_id());
    for (const v1::SettingValue& setting : status->shared_settings()) {
      settings[setting.name()][setting.value()].push_back(status->node_id());
    }
  }
  if (versions.size() > 1) {
    found->push_back({&findings::kVersionMismatch, 0,
                      "members run different versions: " + ListValues(versions),
                      "Once all members are up, finish the rolling upgrade (upgrades.md)."});
  }
  for (const auto& [name, values] : settings) {
    if (values.size() > 1) {
      found->push_back({&findings::kSettingMismatch, 0,
                        absl::StrCat(name, " differs between members: ", ListValues(values)),
                        absl::StrCat("Set the same ", name,
                                     " on all members, and restart them one at a time.")});
    }
  }
}

}  // namespace

Findings CheckMembers(const Survey& survey) {
  Findings found;
  const v1::StatusResponse* const view = survey.View();
  if (view == nullptr) {
    return found;
  }
  const Responses members = survey.MemberStatuses();
  for (const v1::StatusResponse* const status : members) {
    CheckLogSyncs(*status, &found);
    CheckStalls(*status, &found);
    CheckLogins(*status, &found);
    CheckClock(*status, &found);
    CheckSpace(*status, &found);
    CheckSnapshotSpace(*view, *status, &found);
    CheckCertificates(*status, &found);
    CheckBackup(*status, &found);
    CheckDiagnostics(*status, &found);
  }
  // The diagnostics of an endpoint that is not a member explain why it is not.
  for (const EndpointStatus& response : survey.responses) {
    if (response.status && !response.is_discovered &&
        FindMember(*view, response.status->node_id()) == nullptr) {
      CheckDiagnostics(*response.status, &found);
    }
  }
  CheckSharedClock(survey, *view, &found);
  CheckAlarms(*view, &found);
  CheckStandby(view->standby(), &found);
  CheckPeerPorts(members, &found);
  CompareDigests(members, &found);
  CompareVersionsAndSettings(members, &found);
  return found;
}

}  // namespace lockstep::server::ctl
