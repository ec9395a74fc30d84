// gRPC's health service (net/proto/health.proto).

#ifndef LOCKSTEP_SERVER_NODE_RPC_HEALTH_H_
#define LOCKSTEP_SERVER_NODE_RPC_HEALTH_H_

#include <list>
#include <map>
#include <string>

#include "server/node/rpc/call.h"

namespace lockstep::server::rpc {

// Belongs to the thread of the port that has its methods.
class Health {
 public:
  // `services`: whether each of them serves to begin with. The empty name is the whole server.
  explicit Health(std::map<std::string, bool> services);

  // REQUIRES: the service was named at the beginning. Tells those who watch it.
  void Set(const std::string& service, bool serving);
  void SetAll(bool serving);

  // The service's methods; they may be called for as long as this lives.
  void AddTo(Methods* methods);

 private:
  class Watcher;

  std::map<std::string, bool> services_;
  std::list<Watcher*> watchers_;  // in the order of their calls
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_NODE_RPC_HEALTH_H_
