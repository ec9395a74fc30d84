#include "server/shell/daemon/launcher.h"

#include <cstdint>
#include <string>
#include <tuple>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "server/node/rpc/health.h"
#include "server/shell/os/listener.h"
#include "server/shell/rpc/certificates.h"
#include "server/shell/rpc/node_transport.h"
#include "server/shell/rpc/port.h"

namespace lockstep::server {
namespace {

constexpr std::uint64_t kReservedDescriptors = 64;  // not available to connections

StartFailure ListenFailure(const char* setting, const absl::Status& why) {
  return {ExitCode::kAddressInUse, absl::StrCat(setting, ": ", why.message())};
}

class SystemPorts final : public BootstrapPorts {
 public:
  SystemPorts() = default;
  SystemPorts(const SystemPorts&) = delete;
  SystemPorts& operator=(const SystemPorts&) = delete;

  ~SystemPorts() override {
    peer_listener_.reset();
    client_listener_.reset();
    for (rpc::Port* const port : {peer_port_.get(), client_port_.get()}) {
      if (port != nullptr) {
        port->Stop(Milliseconds(200));
      }
    }
  }

  std::optional<StartFailure> Start(const Settings& settings, rpc::Methods peer_methods,
                                    NodeLog* log) {
    for (const auto& [setting, address, listener] :
         {std::tuple("listen-peer", settings.peer_address(), &peer_listener_),
          std::tuple("listen-client", settings.client_address(), &client_listener_)}) {
      absl::StatusOr<std::unique_ptr<Listener>> bound = Listener::Bind(address);
      if (!bound.ok()) {
        return ListenFailure(setting, bound.status());
      }
      *listener = *std::move(bound);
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
    for (const auto& [setting, listener, port] :
         {std::tuple("listen-peer", peer_listener_.get(), peer_port_.get()),
          std::tuple("listen-client", client_listener_.get(), client_port_.get())}) {
      if (const absl::Status started = listener->Start(
              kReservedDescriptors, [port = port](int connection) { port->Serve(connection); });
          !started.ok()) {
        return ListenFailure(setting, started);
      }
    }
    return std::nullopt;
  }

 private:
  rpc::Health health_{{{"", true}, {"lockstep.v1.Kv", false}}};
  std::unique_ptr<Certificates> certificates_;
  std::unique_ptr<rpc::Port> peer_port_;
  std::unique_ptr<rpc::Port> client_port_;
  std::unique_ptr<Listener> peer_listener_;
  std::unique_ptr<Listener> client_listener_;
};

}  // namespace

std::variant<Transports, StartFailure> SystemLauncher::OpenTransports(const Settings& settings) {
  const absl::StatusOr<OutgoingTls> tls = OutgoingTls::Load(settings);
  if (!tls.ok()) {
    return StartFailure{ExitCode::kUsage, std::string(tls.status().message())};
  }
  return Transports{
      .peers = std::make_shared<rpc::NodeTransport>(tls->peers, settings.dns_server),
      .clients = std::make_shared<rpc::NodeTransport>(tls->clients, settings.dns_server)};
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
