#include "server/shell/observe/monitor.h"

#include <optional>
#include <utility>

#include "server/node/native/cluster_service.h"

namespace lockstep::server {
namespace {

constexpr Duration kMonitorWarningInterval = Seconds(1);

constexpr Duration kRiskCheckInterval = Seconds(1);
// The dispatcher may learn that authentication is disabled a moment after the replay has ended.
constexpr int kChecksUntilWarning = 2;

}  // namespace

Monitor::Monitor(const ServiceContext* node, PeerService* peer_service,
                 std::function<std::uint64_t()> refused_connections)
    : node_(*node),
      peer_service_(peer_service),
      refused_connections_(std::move(refused_connections)) {}

void Monitor::Check(const std::optional<Status>& status) {
  LogRejectedMessages();
  clock_watch_.NoticeStep();
  LogRefusedConnections();
  if (status && node_.Now() >= next_risk_check_) {
    next_risk_check_ = node_.Now() + kRiskCheckInterval;
    CheckPeerPort(*status);
  }
}

void Monitor::LogRejectedMessages() {
  const PeerServiceStats stats = peer_service_->stats();
  const std::uint64_t rejected = stats.malformed + stats.foreign;
  if (rejected > rejected_) {
    node_.log->WriteLimited(
        LogLevel::kWarning, "rejected", kMonitorWarningInterval, "peer-messages-rejected",
        {Field("messages", rejected - rejected_), Field("last", peer_service_->last_rejection())});
    rejected_ = rejected;
  }
}

void Monitor::LogRefusedConnections() {
  const std::uint64_t refused = refused_connections_();
  if (refused > refused_) {
    node_.log->WriteLimited(
        LogLevel::kWarning, "refused", kMonitorWarningInterval, "connections-refused",
        {Field("connections", refused - refused_),
         Field("reason",
               "too many files and connections are open (open-files-max, memory-bytes-max)")});
    refused_ = refused;
  }
}

void Monitor::CheckPeerPort(const Status& status) {
  const std::optional<v1::PeerPortRisk> risk = FindPeerPortRisk(node_, status);
  checks_with_risk_ = risk ? checks_with_risk_ + 1 : 0;
  if (!risk || checks_with_risk_ != kChecksUntilWarning) {
    return;
  }
  const Field address("address", node_.settings->peer_address().ToString());
  if (risk->cause() == v1::PeerPortRisk::SHARED_CA) {
    node_.log->Write(LogLevel::kWarning, "peer-ca-shared",
                     {address, Field("reason",
                                     "one CA is trusted for clients and peers, so every client "
                                     "certificate bypasses authentication on the peer port until "
                                     "all members are upgraded")});
  } else {
    node_.log->Write(LogLevel::kWarning, "peer-auth-missing",
                     {address, Field("reason",
                                     "anyone who reaches the peer port bypasses authentication "
                                     "until all members are upgraded")});
  }
}

}  // namespace lockstep::server
