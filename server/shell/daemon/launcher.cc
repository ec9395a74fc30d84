#include "server/shell/daemon/launcher.h"

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/node/rpc/health.h"
#include "server/shell/daemon/endpoints.h"
#include "server/shell/peers/secrets.h"
#include "server/shell/rpc/certificates.h"
#include "server/shell/rpc/node_transport.h"
#include "server/shell/rpc/port.h"
#include "server/shell/rpc/remote_access.h"

namespace lockstep::server {
namespace {

constexpr std::uint64_t kReservedDescriptors = 64;  // not available to connections

class SystemPorts final : public BootstrapPorts {
 public:
  SystemPorts() = default;
  SystemPorts(const SystemPorts&) = delete;
  SystemPorts& operator=(const SystemPorts&) = delete;

  ~SystemPorts() override {
    peer_listeners_.Stop();
    client_listeners_.Stop();
    for (rpc::Port* const port : {peer_port_.get(), client_port_.get()}) {
      if (port != nullptr) {
        port->Stop(Milliseconds(200));
      }
    }
  }

  std::optional<StartFailure> Start(const Settings& settings, rpc::Methods peer_methods,
                                    NodeLog* log) {
    Address peer = settings.peer_address();
    Address client = settings.client_address();
    std::optional<StartFailure> failure = peer_listeners_.Bind(&peer, {});
    failure = failure || peer_methods.empty() ? failure : client_listeners_.Bind(&client, {});
    if (failure) {
      return failure;
    }

    absl::StatusOr<std::unique_ptr<Certificates>> certificates = Certificates::Load(settings, log);
    if (!certificates.ok()) {
      return StartFailure{ExitCode::kUsage, std::string(certificates.status().message())};
    }
    certificates_ = *std::move(certificates);
    rpc::PortOptions peers;
    rpc::PortOptions clients;
    clients.anonymous.requires_credentials = [] { return true; };  // it serves only health checks
    certificates_->ConfigureTls(&clients, &peers);
    peers.methods = std::move(peer_methods);
    peer_port_ = std::make_unique<rpc::Port>(std::move(peers));
    health_.AddTo(&clients.methods);
    client_port_ = std::make_unique<rpc::Port>(std::move(clients));
    failure = peer_listeners_.Start([this](int socket, bool) { peer_port_->Serve(socket); });
    if (failure) {
      return failure;
    }
    return client_listeners_.Start([this](int socket, bool) { client_port_->Serve(socket); });
  }

 private:
  rpc::Health health_{{{"", true}, {"lockstep.v1.Kv", false}}};
  std::unique_ptr<Certificates> certificates_;
  std::unique_ptr<rpc::Port> peer_port_;
  std::unique_ptr<rpc::Port> client_port_;
  Listeners peer_listeners_{"listen-peer", kReservedDescriptors};
  Listeners client_listeners_{"listen-client", kReservedDescriptors};
};

}  // namespace

std::variant<Transports, StartFailure> SystemLauncher::OpenTransports(const Settings& settings) {
  const absl::StatusOr<OutgoingTls> tls = OutgoingTls::Load(settings);
  if (!tls.ok()) {
    return StartFailure{ExitCode::kUsage, std::string(tls.status().message())};
  }
  const absl::StatusOr<std::shared_ptr<PeerSecrets>> secrets = PeerSecrets::Load(settings);
  if (!secrets.ok()) {
    return StartFailure{ExitCode::kUsage, std::string(secrets.status().message())};
  }
  return Transports{
      .peers = std::make_shared<ProvingTransport>(
          std::make_unique<rpc::NodeTransport>(tls->peers, settings.dns_server), *secrets),
      .clients = std::make_shared<rpc::NodeTransport>(tls->clients, settings.dns_server)};
}

bool SystemLauncher::AcceptsConnections(const std::string& address, Duration timeout) {
  return server::AcceptsConnections(address, timeout);
}

std::variant<std::unique_ptr<BootstrapPorts>, StartFailure> SystemLauncher::Listen(
    const Settings& settings, rpc::Methods peer_methods) {
  auto ports = std::make_unique<SystemPorts>();
  if (std::optional<StartFailure> failure =
          ports->Start(settings, std::move(peer_methods), &log_)) {
    return *std::move(failure);
  }
  return std::unique_ptr<BootstrapPorts>(std::move(ports));
}

std::optional<StartFailure> SystemLauncher::StartNode(const Settings& settings) {
  auto started = Node::Start(settings, &log_, endings_);
  if (auto* failure = std::get_if<StartFailure>(&started)) {
    return std::move(*failure);
  }
  node_ = std::get<std::unique_ptr<Node>>(std::move(started));
  return std::nullopt;
}

}  // namespace lockstep::server
