#include "server/shell/daemon/peer_endpoint.h"

#include <utility>
#include <vector>

namespace lockstep::server {

PeerEndpoint::PeerEndpoint(ReplicaRuntime* runtime, rpc::PortOptions options, Listeners* listeners)
    : listeners_(*listeners),
      service_(
          runtime->context().settings->cluster_id(), runtime->context().settings->node_id,
          [runtime](std::vector<raft::Message> messages) {
            runtime->driver().Receive(std::move(messages), Driver::Caller::kMayStandIn);
          },
          [runtime](const net::PeerAddress& peer, bool here) {
            runtime->context().directory->SetPresent(peer, here);
          },
          runtime->context().incarnation),
      port_(WithRaft(std::move(options))) {}

rpc::PortOptions PeerEndpoint::WithRaft(rpc::PortOptions options) {
  service_.AddTo(&options.methods);
  options.after_turn = [this] { service_.HandOn(); };
  return options;
}

std::optional<StartFailure> PeerEndpoint::Listen() {
  return listeners_.Start([this](int connection, bool) { port_.Serve(connection); });
}

void PeerEndpoint::Refuse() {
  service_.Refuse();
  listeners_.Stop();
}

}  // namespace lockstep::server
