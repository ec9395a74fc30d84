#include "server/shell/daemon/peer_endpoint.h"

#include <utility>
#include <vector>

#include "server/shell/observe/health_pages.h"

namespace lockstep::server {
namespace {

// Load balancers use /version as a health check.
std::optional<Page> FindPeerPage(const std::string& target) {
  return target.substr(0, target.find('?')) == "/version" ? std::optional(VersionPage())
                                                          : std::nullopt;
}

}  // namespace

PeerEndpoint::PeerEndpoint(ReplicaRuntime* runtime, rpc::PortOptions options, Listeners* listeners)
    : listeners_(*listeners),
      service_(
          runtime->context().settings->cluster_id(), runtime->context().settings->node_id,
          [runtime](std::vector<raft::Message> messages) {
            runtime->driver().Receive(std::move(messages), Driver::Execution::kMayRunInline);
          },
          [runtime](const net::PeerAddress& peer, bool is_connected) {
            runtime->context().directory->SetInbound(peer, is_connected);
            if (is_connected) {
              runtime->transport().PeerAppeared(peer.id);
            }
          },
          runtime->context().incarnation),
      port_(WithRaft(std::move(options))) {}

rpc::PortOptions PeerEndpoint::WithRaft(rpc::PortOptions options) {
  service_.AddTo(&options.methods);
  options.after_turn = [this] { service_.Flush(); };
  options.pages = &FindPeerPage;
  options.serve_http = [this](int connection, const std::string&, bool) {
    pages_->Serve(connection);
  };
  return options;
}

std::optional<StartFailure> PeerEndpoint::Listen() {
  absl::StatusOr<std::unique_ptr<HttpServer>> pages = HttpServer::Start(&FindPeerPage);
  if (!pages.ok()) {
    return listeners_.CannotListen(pages.status());
  }
  pages_ = *std::move(pages);
  return listeners_.Start([this](int connection, bool) { port_.Serve(connection); });
}

void PeerEndpoint::Refuse() {
  service_.Refuse();
  listeners_.Stop();
}

}  // namespace lockstep::server
