#include "server/node/runtime/health_monitor.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_join.h"
#include "core/kv/machine/sessions.h"
#include "server/node/runtime/diagnostics.h"

namespace lockstep::server {
namespace {

constexpr Duration kDropsLoggedEvery = Seconds(1);

// Members that are started together need not all be there at once, and elections take a while.
// In election timeouts.
constexpr int kUnreachableAfter = 5;
constexpr int kNoLeaderAfter = 10;
constexpr int kEndsWatchesAfter = 3;  // as etcd's
constexpr Duration kTroublesEvery = Seconds(60);

}  // namespace

bool RefusesWrites(const Status& status) {
  return status.role != Role::kLeader && (status.is_disk_stalled || status.is_checkpoint_stalled);
}

bool IsReady(const Settings& settings, const Status& status) {
  // Two clusters behind one load balancer would show clients now the one's data and now the other's.
  return status.leader != NodeId() && !status.is_replaying && status.inconsistency.empty() &&
         MatchCluster(settings, status) != ClusterMatch::kOtherCluster;
}

HealthMonitor::HealthMonitor(const ServiceContext* node, EventLog* log, Callbacks callbacks)
    : node_(*node),
      election_timeout_(node->settings->core.raft.election_timeout),
      log_(*log),
      callbacks_(std::move(callbacks)),
      task_(*node->environment, "health", node->thresholds.health_interval,
            PeriodicTask::First::kAtOnce, [this] {
              node_.dispatcher->PollDiskSpace();
              LookAtLinks();
              LookAtLeader();
            }) {}

void HealthMonitor::LookAtLinks() {
  const auto now = node_.Now();
  for (const PeerLinkStats& link : node_.links()) {
    const Field peer("peer", link.peer);
    Link& known = links_.try_emplace(link.peer, Link{.since = now}).first->second;
    if (link.connected != known.connected) {
      known.connected = link.connected;
      known.told = true;
      log_.Write(link.connected ? LogLevel::kInfo : LogLevel::kWarning,
                 link.connected ? "peer-connected" : "peer-lost",
                 {peer, Field("address", link.address)});
    }
    if (!known.told && now >= known.since + election_timeout_ * kUnreachableAfter) {
      known.told = true;
      log_.Write(
          LogLevel::kWarning, "peer-unreachable",
          {peer, Field("tried", absl::StrJoin(link.addresses, " ")), Field("error", link.error)});
    }
    if (link.dropped_messages > known.dropped && known.connected) {
      log_.WriteLimited(LogLevel::kWarning, "dropped " + std::to_string(link.peer.value),
                        kDropsLoggedEvery, "messages-dropped",
                        {peer, Field("messages", link.dropped_messages - known.dropped)});
    }
    known.dropped = link.dropped_messages;
  }
}

void HealthMonitor::LookAtLeader() {
  const std::optional<Status> status = node_.dispatcher->GetStatusNow(Milliseconds(500));
  if (status) {
    log_.SetContext(status->term, status->role);
    LookAtSessions(*status);
    LookForTroubles(*status);
  }
  // With only a stalled checkpoint, its watches are still current.
  const bool stalled = status && status->role != Role::kLeader && status->is_disk_stalled;
  if (std::exchange(stalled_, stalled) != stalled) {
    callbacks_.set_stalled(stalled);
  }
  const bool serving = status && !RefusesWrites(*status) && IsReady(*node_.settings, *status) &&
                       !node_.directory->is_claimed();
  if (serving != serving_) {
    serving_ = serving;
    log_.Write(serving ? LogLevel::kInfo : LogLevel::kWarning, serving ? "serving" : "not-serving",
               {Field("leader", status ? status->leader : NodeId())});
    callbacks_.set_serving(serving);
  }
}

// Each is told when it comes up, and then once a minute for as long as it lasts.
void HealthMonitor::LookForTroubles(const Status& status) {
  const auto now = node_.Now();
  if (status.leader != NodeId()) {
    leaderless_since_.reset();
  } else if (!leaderless_since_) {
    leaderless_since_ = now;
  }
  if (leaderless_since_ && now >= *leaderless_since_ + election_timeout_ * kEndsWatchesAfter) {
    callbacks_.lost_leader();
  }
  const std::vector<Diagnostic> troubles =
      DiagnoseNode(*node_.settings, status, node_.links(), node_.directory->claim());
  std::erase_if(troubles_, [&troubles](const auto& told) {
    return std::none_of(troubles.begin(), troubles.end(),
                        [&told](const Diagnostic& trouble) { return trouble.event == told.first; });
  });
  for (const Diagnostic& trouble : troubles) {
    if (trouble.event.empty()) {
      continue;
    }
    std::vector<Field> fields = {Field("reason", trouble.text)};
    if (trouble.event == kNoMajority) {
      if (now < *leaderless_since_ + election_timeout_ * kNoLeaderAfter) {
        continue;
      }
      fields.emplace_back("for_s", (now - *leaderless_since_).ns / Seconds(1).ns);
    }
    const auto [told, is_new] = troubles_.try_emplace(trouble.event, now);
    if (is_new || now >= told->second + kTroublesEvery) {
      told->second = now;
      log_.Write(LogLevel::kWarning, trouble.event, fields);
    }
  }
}

// A leader warns before none are left, and again once there were clearly fewer.
void HealthMonitor::LookAtSessions(const Status& status) {
  if (status.role != Role::kLeader) {
    return;
  }
  constexpr std::uint64_t kMany = kv::kSessionsMax * 4 / 5;
  const bool many = status.sessions >= (many_sessions_ ? kMany / 2 : kMany);
  if (many && !many_sessions_) {
    log_.Write(LogLevel::kWarning, "many-sessions",
               {Field("sessions", status.sessions),
                Field("sessions_max", std::uint64_t{kv::kSessionsMax})});
  }
  many_sessions_ = many;
}

}  // namespace lockstep::server
