#include "server/shell/observe/peer_port_warning.h"

#include <optional>

#include "server/node/native/node_status.h"

namespace lockstep::server {
namespace {

constexpr Duration kRiskCheckInterval = Seconds(1);
// The dispatcher may learn that authentication is disabled a moment after the replay has ended.
constexpr int kChecksUntilWarning = 2;

}  // namespace

PeerPortWarning::PeerPortWarning(const ServiceContext* node)
    : node_(*node),
      task_(*node->environment, "peer-port-risk", kRiskCheckInterval,
            PeriodicTask::First::kImmediately, [this] { Check(); }) {}

void PeerPortWarning::Check() {
  const std::optional<Status> status = node_.dispatcher->GetStatusNow(Milliseconds(500));
  if (!status) {
    return;
  }
  const std::optional<v1::PeerPortRisk> risk = FindPeerPortRisk(node_, *status);
  checks_with_risk_ = risk ? checks_with_risk_ + 1 : 0;
  if (!risk || checks_with_risk_ != kChecksUntilWarning) {
    return;
  }
  const Field address("address", node_.settings->peer_address().ToString());
  if (risk->cause() == v1::PeerPortRisk::SHARED_CA) {
    node_.log->Write(LogLevel::kWarning, "peer-ca-shared",
                     {address, Field("reason",
                                     "one CA is trusted for clients and peers, so every client "
                                     "certificate bypasses authentication on the peer port; give "
                                     "the members a CA of their own (security.md)")});
  } else {
    node_.log->Write(
        LogLevel::kWarning, "peer-auth-missing",
        {address, Field("reason",
                        "anyone who reaches the peer port bypasses authentication; set "
                        "peer-cert-file, peer-key-file and peer-trusted-ca-file "
                        "(security.md)")});
  }
}

}  // namespace lockstep::server
