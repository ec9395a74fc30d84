// gRPC's health service (net/proto/health.proto).

#ifndef LOCKSTEP_SERVER_NODE_RPC_HEALTH_H_
#define LOCKSTEP_SERVER_NODE_RPC_HEALTH_H_

#include <list>
#include <map>
#include <string>

#include "server/node/rpc/call.h"

namespace lockstep::server::rpc {

// Used only on the network thread of the port that serves it.
class Health {
 public:
  // `services` maps each service to whether it initially serves. The empty name means the whole server.
  explicit Health(std::map<std::string, bool> services);

  // Sets a service's status and notifies its watchers. REQUIRES: `service` was passed to the constructor.
  void Set(const std::string& service, bool serving);
  void SetAll(bool serving);

  // Adds the service's methods. This object must outlive them.
  void AddTo(Methods* methods);

 private:
  class Watcher;

  std::map<std::string, bool> services_;
  std::list<Watcher*> watchers_;  // oldest first
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_NODE_RPC_HEALTH_H_
