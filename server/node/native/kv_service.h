// The Kv service: decodes and checks requests, hands them to the driver, and encodes the replies.

#ifndef LOCKSTEP_SERVER_NODE_NATIVE_KV_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_NATIVE_KV_SERVICE_H_

#include <vector>

#include "server/node/rpc/call.h"
#include "server/node/runtime/dispatcher.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

// Belongs to the thread of the port that has its methods.
class KvService {
 public:
  // `context` must outlive the service.
  explicit KvService(const ServiceContext* context) : context_(*context) {}

  // The service's methods; they may be called for as long as this lives.
  void AddTo(rpc::Methods* methods);

  // Hands the requests that have come since the last time to the driver, in one step. Until then
  // they wait.
  void Flush();

 private:
  template <class Result, class Request, class Response>
  void Add(const char* name, Method method, rpc::Methods* methods);

  const ServiceContext& context_;
  std::vector<Dispatcher::ClientRequest> gathered_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_NATIVE_KV_SERVICE_H_
