#include "server/node/runtime/health_monitor.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_join.h"
#include "server/node/base/health_rules.h"
#include "server/node/runtime/diagnostics.h"

namespace lockstep::server {
namespace {

constexpr Duration kDropLogInterval = Seconds(1);

// An idle node still polls, after this many health intervals: nothing signals that another program fills the disk.
constexpr int kIdleIntervals = 10;

// In election timeouts. They allow for members that start at different times, and for elections.
constexpr int kUnreachableAfter = 5;
constexpr int kNoLeaderAfter = 10;
constexpr Duration kDiagnosticLogInterval = Seconds(60);

// Returns "" if a load balancer may send clients to the node.
std::string WhyNotServing(const ServiceContext& node, const std::optional<Status>& status) {
  if (!status) {
    return "no response";
  }
  // With two clusters behind one load balancer, clients would alternate between two data sets.
  std::vector<HealthProblem> problems = HealthProblems(
      *status, node.directory->is_claimed() ||
                   MatchCluster(*node.settings, *status) == ClusterMatch::kOtherCluster);
  // An alarm or a fence applies to all members, and the request that ends it must reach one.
  std::erase(problems, HealthProblem::kFenced);
  std::erase(problems, HealthProblem::kCorruptAlarm);
  if (!problems.empty()) {
    return NameOf(problems.front());
  }
  return node.dispatcher->is_listed() ? "" : "not in the member list yet";
}

}  // namespace

HealthMonitor::HealthMonitor(const ServiceContext* node, EventLog* log, Callbacks callbacks)
    : node_(*node),
      election_timeout_(node->settings->core.raft.election_timeout),
      log_(*log),
      callbacks_(std::move(callbacks)),
      task_(*node->environment, "health", node->thresholds.health_interval,
            {&node->dispatcher->changes(), &node->directory->changes()},
            [this] { return Poll(); }) {}

Instant HealthMonitor::Poll() {
  constexpr auto kInline = Dispatcher::Execution::kMayRunInline;
  node_.dispatcher->PollDiskSpace(kInline);
  CheckLinks();
  const std::optional<Status> status = node_.dispatcher->GetStatusNow(Milliseconds(500), kInline);
  CheckStatus(status);
  callbacks_.checked(status);
  const bool is_settled =
      status && serving_ && !status->short_of_space &&
      std::ranges::all_of(links_, [](const auto& each) { return each.second.logged; });
  return is_settled ? node_.Now() + node_.thresholds.health_interval * kIdleIntervals : node_.Now();
}

void HealthMonitor::CheckLinks() {
  const auto now = node_.Now();
  const std::vector<PeerLinkStats> links = node_.links();
  std::erase_if(links_,
                [&links](const auto& each) { return FindLink(links, each.first) == nullptr; });
  for (const PeerLinkStats& link : links) {
    const Field peer("peer", link.peer);
    Link& known = links_.try_emplace(link.peer, Link{.since = now}).first->second;
    if (link.connected != known.connected) {
      known.connected = link.connected;
      known.logged = true;
      const Field address("address", link.address);
      if (link.connected) {
        log_.Write(LogLevel::kInfo, "peer-connected", {peer, address});
      } else {
        log_.Write(LogLevel::kWarning, "peer-lost", {peer, address, Field("error", link.error)});
      }
    }
    if (!known.logged && now >= known.since + election_timeout_ * kUnreachableAfter) {
      known.logged = true;
      log_.Write(
          LogLevel::kWarning, "peer-unreachable",
          {peer, Field("tried", absl::StrJoin(link.addresses, " ")), Field("error", link.error)});
    }
    if (link.dropped_messages > known.dropped && known.connected) {
      log_.WriteLimited(LogLevel::kWarning, "dropped " + std::to_string(link.peer.value),
                        kDropLogInterval, "messages-dropped",
                        {peer, Field("messages", link.dropped_messages - known.dropped)});
    }
    known.dropped = link.dropped_messages;
  }
}

void HealthMonitor::CheckStatus(const std::optional<Status>& status) {
  if (status) {
    log_.SetContext(status->term, status->role);
    CheckSessions(*status);
    LogDiagnostics(*status);
  }
  // If only a checkpoint is stalled, the node's watches are still current.
  const bool stalled = status && status->role != Role::kLeader && status->is_held_back_by_disk;
  if (std::exchange(stalled_, stalled) != stalled) {
    callbacks_.set_stalled(stalled);
  }
  const std::string reason = WhyNotServing(node_, status);
  const bool serving = reason.empty();
  if (serving != serving_) {
    serving_ = serving;
    const Field leader("leader", status ? status->leader : NodeId());
    if (serving) {
      log_.Write(LogLevel::kInfo, "serving", {leader});
    } else {
      log_.Write(LogLevel::kWarning, "not-serving", {leader, Field("reason", reason)});
    }
    callbacks_.set_serving(serving);
  }
}

// Logs each diagnostic when it appears, and then once a minute while it lasts.
void HealthMonitor::LogDiagnostics(const Status& status) {
  const auto now = node_.Now();
  if (node_.HasLostLeader()) {
    callbacks_.lost_leader();
  }
  const std::vector<Diagnostic> diagnostics =
      DiagnoseNode(*node_.settings, status, node_.links(), node_.directory->claim());
  std::erase_if(logged_at_, [&diagnostics](const auto& logged) {
    return std::none_of(
        diagnostics.begin(), diagnostics.end(),
        [&logged](const Diagnostic& diagnostic) { return diagnostic.event == logged.first; });
  });
  for (const Diagnostic& diagnostic : diagnostics) {
    if (diagnostic.event.empty()) {
      continue;
    }
    std::vector<Field> fields = {Field("reason", diagnostic.text)};
    if (diagnostic.event == kNoMajority) {
      const Duration leaderless = node_.dispatcher->TimeWithoutLeader();
      if (leaderless < election_timeout_ * kNoLeaderAfter) {
        continue;
      }
      fields.emplace_back("for_s", leaderless.ns / Seconds(1).ns);
    }
    const auto [logged, is_new] = logged_at_.try_emplace(diagnostic.event, now);
    if (is_new || now >= logged->second + kDiagnosticLogInterval) {
      logged->second = now;
      log_.Write(LogLevel::kWarning, diagnostic.event, fields);
    }
  }
}

// The leader warns when sessions near their limit. It warns again only after they fell to half of that level.
void HealthMonitor::CheckSessions(const Status& status) {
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
