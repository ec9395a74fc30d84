// The metrics that correspond to the findings of `lockstepctl doctor`.

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>

#include "server/node/base/health_rules.h"
#include "server/shell/observe/scrape.h"

namespace lockstep::server {
namespace {

double SecondsOf(std::int64_t ns) { return static_cast<double>(ns) / 1e9; }

void AddQuorum(const v1::StatusResponse& status, Scrape& scrape) {
  const VoterCount voters = CountVoters(status, UnavailableMembers(status));
  scrape.Gauge("lockstep_voters", "Voters in the cluster.", voters.all);
  if (status.role() != v1::LEADER) {
    return;
  }
  scrape.Gauge("lockstep_fault_tolerance",
               "On the leader: how many more voters may fail without loss of the quorum. "
               "Unreachable and lagging voters count as failed.",
               voters.fault_tolerance());
  for (const v1::Member& member : status.members()) {
    if (member.node_id() == status.node_id()) {
      continue;
    }
    const Scrape::Labels peer = {{"peer", std::to_string(member.node_id())}};
    scrape.Gauge("lockstep_peer_unreachable",
                 "On the leader: 1 if a member has been silent for three election timeouts, or for "
                 "one without a connection.",
                 IsUnreachable(status, member), peer);
    scrape.Gauge("lockstep_peer_is_learner", "On the leader: 1 if a member is a learner.",
                 member.standing() == v1::Member::LEARNER, peer);
  }
}

void AddMemberHealth(const v1::StatusResponse& status, Scrape& scrape) {
  scrape.Gauge("lockstep_healthy", "1 if this member is healthy, as in 'lockstepctl status'.",
               HealthProblems(status).empty());
  for (const v1::Member& member : status.members()) {
    if (status.role() == v1::LEADER || member.node_id() == status.node_id()) {
      scrape.Gauge("lockstep_member_lagging",
                   "1 if a member does not keep up with the log. The leader reports all members, "
                   "and any other member itself.",
                   IsLagging(status, member), {{"peer", std::to_string(member.node_id())}});
    }
  }
}

void AddCertificate(const v1::CertificateExpiry& certificate, Scrape& scrape) {
  const Scrape::Labels setting = {{"setting", certificate.setting()}};
  scrape.Gauge("lockstep_certificate_expiry_seconds",
               "Time until a needed certificate in the file that a setting names expires; negative "
               "afterwards.",
               certificate.expires_in_seconds(), setting);
  scrape.Gauge("lockstep_certificate_renewal_due_seconds",
               "Time until the renewal of a needed certificate in that file is overdue; negative "
               "afterwards.",
               certificate.renewal_due_in_seconds(), setting);
  scrape.Gauge("lockstep_certificate_invalid",
               "1 if handshakes with a certificate, or the next start, will fail for another "
               "reason than expiry.",
               !certificate.error().empty(), setting);
}

void AddDisk(const v1::StatusResponse& status, Scrape& scrape) {
  scrape.Gauge(
      "lockstep_log_sync_median_seconds",
      "Median duration of the last nine log syncs; those older than five minutes count as 0.",
      SecondsOf(status.log_sync_median_ns()));
  scrape.Gauge("lockstep_log_sync_in_flight_seconds",
               "Age of the log sync in flight; 0 if there is none.",
               SecondsOf(status.log_sync_in_flight_ns()));
  for (const v1::Space& space : status.space()) {
    scrape.Gauge("lockstep_space_available_bytes",
                 "Space left in a resource (data-dir, wal-dir, quota or memory) until writes that "
                 "add data are refused.",
                 space.available_bytes(), {{"resource", space.resource()}});
    scrape.Gauge(
        "lockstep_space_low_bytes",
        "Value of lockstep_space_available_bytes below which a resource counts as filling.",
        space.low_bytes(), {{"resource", space.resource()}});
  }
}

void AddCauseMetrics(const v1::StatusResponse& status, Scrape& scrape) {
  scrape.Gauge("lockstep_leases", "Leases in the store.", status.leases());
  const v1::IndexUsage& index = status.index();
  for (const auto& [part, bytes] : {std::pair("keys", index.key_bytes()),
                                    {"history", index.history_bytes()},
                                    {"leases", index.lease_bytes()},
                                    {"watches", index.watch_bytes()},
                                    {"other", index.other_bytes()}}) {
    scrape.Gauge("lockstep_index_part_bytes",
                 "What takes lockstep_index_bytes: keys, history, leases, watches or other.", bytes,
                 {{"part", part}});
  }
  scrape.Gauge("lockstep_stalled_ratio",
               "Share of the last few seconds in which this process was kept from running.",
               status.stalled_percent() / 100.0);
  scrape.Gauge("lockstep_recent_failed_logins",
               "Logins with a wrong user or password in the last 10 to 20 seconds.",
               status.failed_logins());
  scrape.Gauge(
      "lockstep_clock_offset_seconds",
      "How far this member's wall clock is ahead of the median of all members; negative if behind.",
      SecondsOf(status.clock_offset_ns()));
}

void AddPeerPortRisk(const v1::PeerPortRisk& risk, Scrape& scrape) {
  const auto has = [&risk](v1::PeerPortRisk::Cause cause) {
    return risk.cause() == cause && !risk.local_only() ? 1 : 0;
  };
  scrape.Gauge("lockstep_peer_auth_missing",
               "1 if authentication is enabled, but the peer port admits anybody until all members "
               "are upgraded.",
               has(v1::PeerPortRisk::NO_PEER_CERTIFICATES));
  scrape.Gauge("lockstep_peer_ca_shared",
               "1 if authentication is enabled, but the peer port accepts clients' certificates.",
               has(v1::PeerPortRisk::SHARED_CA));
}

void AddStandby(const v1::StandbyStatus& standby, Scrape& scrape) {
  using Standby = v1::StandbyStatus;
  scrape.Gauge("lockstep_standby", "1 if the cluster is a standby.",
               standby.mode() == Standby::SEEDING || standby.mode() == Standby::FOLLOWING);
  scrape.Gauge("lockstep_fenced",
               "1 if the cluster is fenced, because another one takes its writes.",
               standby.mode() == Standby::FENCED);
  scrape.Gauge("lockstep_switchover_unfinished",
               "1 if a switchover has begun, and is neither finished nor undone.",
               standby.switching());
  scrape.Gauge("lockstep_predecessors_unfenced",
               "On the leader, the predecessors that may accept writes, or have accepted some.",
               std::ranges::count_if(standby.predecessors(), [](const Standby::Predecessor& each) {
                 return !each.problem().empty();
               }));
  scrape.Gauge("lockstep_standby_diverged",
               "1 if the cluster is known to differ from the one that it follows or replays to.",
               !standby.divergence().empty());
  scrape.Gauge("lockstep_standby_lag_seconds",
               "On the leader of a standby or a replay, the copy has every write that is at least "
               "this old; otherwise 0.",
               SecondsOf(standby.lag_ns()));
  std::uint64_t original = standby.other_revision();
  std::uint64_t copy = standby.revision();
  if (standby.mode() == Standby::REPLAYING && standby.has_lag_ns()) {
    std::swap(original, copy);
  }
  scrape.Gauge("lockstep_standby_lag_revisions",
               "On that leader, the revisions that the copy is known to lack; otherwise 0.",
               original - std::min(original, copy));
}

}  // namespace

void AddHealthMetrics(const v1::StatusResponse& status, Scrape& scrape) {
  AddStandby(status.standby(), scrape);
  AddMemberHealth(status, scrape);
  AddQuorum(status, scrape);
  AddDisk(status, scrape);
  AddCauseMetrics(status, scrape);
  AddPeerPortRisk(status.peer_port_risk(), scrape);
  if (status.origin() != 0) {
    scrape.Gauge("lockstep_cluster_info",
                 "Always 1. The label cluster_id follows from cluster-name; origin differs "
                 "between clusters that were bootstrapped or restored separately.",
                 1,
                 {{"cluster_id", std::to_string(status.cluster_id())},
                  {"origin", std::to_string(status.origin())}});
  }
  scrape.Gauge("lockstep_uptime_seconds", "Time since this member began to serve.",
               SecondsOf(status.uptime_ns()));
  scrape.Gauge("lockstep_inconsistent", "1 if the members' data is known to differ.",
               status.inconsistent());
  scrape.Gauge("lockstep_alarms", "Alarms that operators have raised in the cluster.",
               status.alarms_size());
  const auto troubles =
      std::count_if(status.troubles().begin(), status.troubles().end(),
                    [](const std::string& text) { return !text.starts_with(kNoLeaderPrefix); });
  scrape.Gauge(
      "lockstep_troubles",
      "Problems that this member reports in 'lockstepctl status', other than having no leader.",
      troubles);
  for (const v1::CertificateExpiry& certificate : status.certificates()) {
    AddCertificate(certificate, scrape);
  }
  for (const v1::SettingValue& setting : status.shared_settings()) {
    scrape.Gauge("lockstep_setting_info", "1 for each setting that should be equal on all members.",
                 1, {{"setting", setting.name()}, {"value", setting.value()}});
  }
}

}  // namespace lockstep::server
