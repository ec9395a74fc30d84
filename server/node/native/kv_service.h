// The native Kv service: decodes and validates requests, submits them to the dispatcher, and encodes the replies.

#ifndef LOCKSTEP_SERVER_NODE_NATIVE_KV_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_NATIVE_KV_SERVICE_H_

#include <vector>

#include "server/node/rpc/call.h"
#include "server/node/runtime/dispatcher.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

// Used only on the port's thread.
class KvService {
 public:
  // `context` must outlive the service.
  explicit KvService(const ServiceContext* context) : context_(*context) {}

  // Adds the service's methods. This object must outlive them.
  void AddTo(rpc::Methods* methods);

  // Submits the requests received since the last Flush() as one batch.
  void Flush();

 private:
  template <class Result, class Request, class Response>
  void Add(const char* name, Method method, rpc::Methods* methods);

  const ServiceContext& context_;
  std::vector<Dispatcher::ClientRequest> batch_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_NATIVE_KV_SERVICE_H_
