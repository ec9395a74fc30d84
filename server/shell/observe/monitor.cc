#include "server/shell/observe/monitor.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>

#include "absl/strings/str_join.h"
#include "core/kv/sessions.h"
#include "server/node/runtime/diagnostics.h"

namespace lockstep::server {
namespace {

constexpr Duration kInterval = Milliseconds(100);
constexpr Duration kRepeatInterval = Seconds(1);

// Members that are started together need not all be there at once, and elections take a while.
// In election timeouts.
constexpr int kUnreachableAfter = 5;
constexpr int kNoLeaderAfter = 10;
constexpr int kEndsWatchesAfter = 3;  // as etcd's
constexpr std::chrono::seconds kTroublesEvery(60);

}  // namespace

Monitor::Monitor(const Settings* settings, Driver* driver, PeerTransport* transport,
                 PeerService* peer_service, NodeLog* log, Certificates* certificates,
                 Callbacks callbacks)
    : settings_(settings),
      election_timeout_(settings->core.raft.election_timeout.ns),
      driver_(driver),
      transport_(transport),
      peer_service_(peer_service),
      log_(log),
      certificates_(certificates),
      callbacks_(std::move(callbacks)),
      thread_(kInterval, Repeated::First::kAtOnce, [this] { Look(); }) {}

void Monitor::Look() {
  driver_->LookAtDisk();
  LookAtLinks();
  LookAtRejections();
  LookAtConnections();
  LookAtLeader();
  certificates_->Look();
}

void Monitor::LookAtLinks() {
  const auto now = std::chrono::steady_clock::now();
  for (const PeerLinkStats& link : transport_->Stats()) {
    const Field peer("peer", link.peer);
    Link& known = links_.try_emplace(link.peer, Link{.since = now}).first->second;
    if (link.connected != known.connected) {
      known.connected = link.connected;
      known.told = true;
      log_->Write(link.connected ? LogLevel::kInfo : LogLevel::kWarning,
                  link.connected ? "peer-connected" : "peer-lost",
                  {peer, Field("address", link.address)});
    }
    if (!known.told && now >= known.since + election_timeout_ * kUnreachableAfter) {
      known.told = true;
      log_->Write(
          LogLevel::kWarning, "peer-unreachable",
          {peer, Field("tried", absl::StrJoin(link.addresses, " ")), Field("error", link.error)});
    }
    if (link.dropped_messages > known.dropped && known.connected) {
      log_->WriteLimited(LogLevel::kWarning, "dropped " + std::to_string(link.peer.value),
                         kRepeatInterval, "messages-dropped",
                         {peer, Field("messages", link.dropped_messages - known.dropped)});
    }
    known.dropped = link.dropped_messages;
  }
}

void Monitor::LookAtRejections() {
  const PeerServiceStats stats = peer_service_->stats();
  const std::uint64_t rejected = stats.mangled + stats.foreign;
  if (rejected > rejected_) {
    log_->WriteLimited(
        LogLevel::kWarning, "rejected", kRepeatInterval, "peer-messages-rejected",
        {Field("messages", rejected - rejected_), Field("last", peer_service_->last_rejection())});
    rejected_ = rejected;
  }
}

void Monitor::LookAtConnections() {
  const std::uint64_t refused = callbacks_.refused_connections();
  if (refused > refused_) {
    log_->WriteLimited(
        LogLevel::kWarning, "refused", kRepeatInterval, "connections-refused",
        {Field("connections", refused - refused_),
         Field("reason", "too many files and connections are open (open-files-max)")});
    refused_ = refused;
  }
}

void Monitor::LookAtLeader() {
  const std::optional<Status> status = driver_->GetStatusNow(Milliseconds(500));
  if (status) {
    log_->SetContext(status->term, status->role);
    LookAtSessions(*status);
    LookForTroubles(*status);
  }
  // Two clusters behind one balancer would show clients now the one's data and now the other's.
  const bool serving = status && status->leader != NodeId() && !status->is_replaying &&
                       status->inconsistency.empty() &&
                       BelongingOf(*settings_, *status) != Belonging::kOtherCluster;
  if (serving != serving_) {
    serving_ = serving;
    log_->Write(serving ? LogLevel::kInfo : LogLevel::kWarning, serving ? "serving" : "not-serving",
                {Field("leader", status ? status->leader : NodeId())});
    callbacks_.set_serving(serving);
  }
}

// Each is told when it comes up, and then once a minute for as long as it lasts.
void Monitor::LookForTroubles(const Status& status) {
  const auto now = std::chrono::steady_clock::now();
  if (status.leader != NodeId()) {
    leaderless_since_.reset();
  } else if (!leaderless_since_) {
    leaderless_since_ = now;
  }
  const bool has_leader =
      !leaderless_since_ || now < *leaderless_since_ + election_timeout_ * kEndsWatchesAfter;
  if (std::exchange(has_leader_, has_leader) != has_leader) {
    callbacks_.set_has_leader(has_leader);
  }
  const std::vector<Trouble> troubles = TroublesOf(*settings_, status, transport_->Stats());
  std::erase_if(troubles_, [&troubles](const auto& told) {
    return std::none_of(troubles.begin(), troubles.end(),
                        [&told](const Trouble& trouble) { return trouble.event == told.first; });
  });
  for (const Trouble& trouble : troubles) {
    if (trouble.event.empty()) {
      continue;
    }
    std::vector<Field> fields = {Field("reason", trouble.text)};
    if (trouble.event == kNoMajority) {
      if (now < *leaderless_since_ + election_timeout_ * kNoLeaderAfter) {
        continue;
      }
      fields.emplace_back(
          "for_s",
          std::chrono::duration_cast<std::chrono::seconds>(now - *leaderless_since_).count());
    }
    const auto [told, is_new] = troubles_.try_emplace(trouble.event, now);
    if (is_new || now >= told->second + kTroublesEvery) {
      told->second = now;
      log_->Write(LogLevel::kWarning, trouble.event, fields);
    }
  }
}

// A leader warns before none are left, and again once there were clearly fewer.
void Monitor::LookAtSessions(const Status& status) {
  if (status.role != Role::kLeader) {
    return;
  }
  constexpr std::uint64_t kMany = kv::kSessionsMax * 4 / 5;
  const bool many = status.sessions >= (many_sessions_ ? kMany / 2 : kMany);
  if (many && !many_sessions_) {
    log_->Write(LogLevel::kWarning, "many-sessions",
                {Field("sessions", status.sessions),
                 Field("sessions_max", std::uint64_t{kv::kSessionsMax})});
  }
  many_sessions_ = many;
}

}  // namespace lockstep::server
