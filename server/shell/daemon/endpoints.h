// The ports on which a node serves clients, peers and monitors (metrics scrapers).

#ifndef LOCKSTEP_SERVER_SHELL_DAEMON_ENDPOINTS_H_
#define LOCKSTEP_SERVER_SHELL_DAEMON_ENDPOINTS_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "server/node/assembly/services.h"
#include "server/node/base/address.h"
#include "server/node/base/contact.h"
#include "server/node/base/exit_codes.h"
#include "server/shell/daemon/replica_runtime.h"
#include "server/shell/http/gateway.h"
#include "server/shell/http/http_server.h"
#include "server/shell/observe/log.h"
#include "server/shell/observe/metrics.h"
#include "server/shell/os/listener.h"
#include "server/shell/peers/gate.h"
#include "server/shell/peers/handover.h"
#include "server/shell/peers/service.h"
#include "server/shell/rpc/http_api.h"
#include "server/shell/rpc/port.h"

namespace lockstep::server {

// The file descriptors that each port leaves free. The priority is: the node's files, peers, monitors, clients.
inline constexpr std::uint64_t kKeptFromClients = 144;
inline constexpr std::uint64_t kKeptFromMonitors = 112;
inline constexpr std::uint64_t kKeptFromPeers = 80;

// The listening sockets of one port.
class Listeners {
 public:
  // `setting` names the port in errors.
  Listeners(const char* setting, std::uint64_t kept_descriptors)
      : setting_(setting), kept_descriptors_(kept_descriptors) {}

  // Binds `first`, and the others of `urls`. Sets `first` to the address that was bound.
  std::optional<StartFailure> Bind(Address* first, const std::vector<Url>& urls);
  // Passes each connection to `serve`, until Stop(). `is_plaintext`: its URL says so, whatever the port's TLS
  // settings are.
  std::optional<StartFailure> Start(
      const std::function<void(int connection, bool is_plaintext)>& serve);
  void Stop();

  // Returns the total of connections refused for lack of descriptors. Also valid after Stop().
  std::uint64_t refused() const;
  StartFailure CannotListen(const absl::Status& why) const;

 private:
  const char* const setting_;
  const std::uint64_t kept_descriptors_;
  struct Bound {
    std::unique_ptr<Listener> listener;
    bool is_plaintext = false;
  };
  std::vector<Bound> listeners_;
};

// The port that serves clients, with gRPC and HTTP, and the one for metrics.
class ClientEndpoint {
 public:
  // The listeners must outlive the endpoint. Those for metrics may be unbound.
  ClientEndpoint(Listeners* clients, Listeners* monitors)
      : client_listeners_(*clients), metrics_listeners_(*monitors) {}

  // `options` has the TLS settings. `services` must outlive the endpoint. `find_page` renders the pages: read-only HTTP
  // endpoints such as /metrics.
  std::optional<StartFailure> Start(const Settings& settings, rpc::PortOptions options,
                                    Services* services, Metrics* metrics, const NodeLog* log,
                                    const Pages& find_page);
  // Stops accepting connections. With a timeout, also sends clients GOAWAY while the node can still respond.
  void Drain(Duration timeout);
  // Waits up to `grace` for the calls in flight.
  void Stop(Duration grace);
  // The last step: `find_page` is not called after it.
  void StopHttp();

  // REQUIRES: Start() has succeeded.
  rpc::Port& port() { return *port_; }
  std::uint64_t refused_connections() const { return refused_ + client_listeners_.refused(); }

 private:
  Listeners& client_listeners_;
  Listeners& metrics_listeners_;
  std::atomic<std::uint64_t> refused_ = 0;  // connections beyond a host's share or the memory limit
  std::unique_ptr<rpc::Port> port_;
  std::unique_ptr<etcd::Gateway> gateway_;
  std::unique_ptr<HttpServer> metrics_pages_;
  std::unique_ptr<rpc::Port> metrics_port_;  // for https; null without
  std::unique_ptr<HttpServer> pages_;        // HTTP/1.1 for clients: pages and the JSON gateway
};

// The port that serves the other members.
class PeerEndpoint {
 public:
  // `options` has the TLS settings and the non-Raft methods. `runtime` and `listeners` must outlive the endpoint.
  PeerEndpoint(ReplicaRuntime* runtime, rpc::PortOptions options, Listeners* listeners);
  ~PeerEndpoint() { Refuse(); }
  PeerEndpoint(const PeerEndpoint&) = delete;
  PeerEndpoint& operator=(const PeerEndpoint&) = delete;

  std::optional<StartFailure> Listen();
  // Accepts no more connections and messages.
  void Refuse();
  // Waits up to `grace` for the calls in flight.
  void Stop(Duration grace) { port_.Stop(grace); }

  PeerService& service() { return service_; }

 private:
  // Adds the Raft service, the handover and the HTTP endpoints to `options`, and puts the gate before all methods.
  rpc::PortOptions WithRaft(rpc::PortOptions options);

  Listeners& listeners_;
  PeerGate gate_;
  SecretHandover handover_;
  PeerService service_;
  const HttpApi api_;                  // has no paths
  std::unique_ptr<HttpServer> pages_;  // serves /version over HTTP/1.1
  rpc::Port port_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_DAEMON_ENDPOINTS_H_
