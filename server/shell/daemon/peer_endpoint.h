// The port on which a node serves the other members.

#ifndef LOCKSTEP_SERVER_SHELL_DAEMON_PEER_ENDPOINT_H_
#define LOCKSTEP_SERVER_SHELL_DAEMON_PEER_ENDPOINT_H_

#include <memory>
#include <optional>

#include "server/node/base/start_failure.h"
#include "server/shell/daemon/listeners.h"
#include "server/shell/daemon/replica_runtime.h"
#include "server/shell/http/http_server.h"
#include "server/shell/peers/service.h"
#include "server/shell/rpc/port.h"

namespace lockstep::server {

class PeerEndpoint {
 public:
  // `options` has the TLS settings and the non-Raft methods. `runtime` and `listeners` must outlive the endpoint.
  PeerEndpoint(ReplicaRuntime* runtime, rpc::PortOptions options, Listeners* listeners);
  ~PeerEndpoint() { listeners_.Stop(); }
  PeerEndpoint(const PeerEndpoint&) = delete;
  PeerEndpoint& operator=(const PeerEndpoint&) = delete;

  std::optional<StartFailure> Listen();
  // Accepts no more connections and messages.
  void Refuse();
  // Waits up to `grace` for the calls in flight.
  void Stop(Duration grace) { port_.Stop(grace); }

  PeerService& service() { return service_; }

 private:
  // Adds the Raft service and the HTTP endpoints to `options`.
  rpc::PortOptions WithRaft(rpc::PortOptions options);

  Listeners& listeners_;
  PeerService service_;
  std::unique_ptr<HttpServer> pages_;  // serves /version over HTTP/1.1
  rpc::Port port_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_DAEMON_PEER_ENDPOINT_H_
