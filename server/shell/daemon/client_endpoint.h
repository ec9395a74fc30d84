// The port on which a node serves clients, with gRPC and HTTP, and the one for metrics.

#ifndef LOCKSTEP_SERVER_SHELL_DAEMON_CLIENT_ENDPOINT_H_
#define LOCKSTEP_SERVER_SHELL_DAEMON_CLIENT_ENDPOINT_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>

#include "server/node/assembly/services.h"
#include "server/node/base/start_failure.h"
#include "server/shell/daemon/listeners.h"
#include "server/shell/http/gateway.h"
#include "server/shell/http/http_server.h"
#include "server/shell/observe/metrics.h"
#include "server/shell/rpc/page.h"
#include "server/shell/rpc/port.h"

namespace lockstep::server {

class ClientEndpoint {
 public:
  // The listeners must outlive the endpoint. Those for metrics may be unbound.
  ClientEndpoint(Listeners* clients, Listeners* monitors)
      : client_listeners_(*clients), metrics_listeners_(*monitors) {}

  // `options` has the TLS settings. `services` must outlive the endpoint. `find_page` renders the pages: read-only HTTP
  // endpoints such as /metrics.
  std::optional<StartFailure> Start(const Settings& settings, rpc::PortOptions options,
                                    Services* services, Metrics* metrics, const Pages& find_page);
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

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_DAEMON_CLIENT_ENDPOINT_H_
