// Unary calls with protobuf messages over a net::Transport.

#ifndef LOCKSTEP_SERVER_NODE_RPC_INVOKE_H_
#define LOCKSTEP_SERVER_NODE_RPC_INVOKE_H_

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "google/protobuf/message_lite.h"
#include "net/proto/cluster.pb.h"
#include "net/transport.h"
#include "server/node/rpc/method_table.h"

namespace lockstep::server::rpc {

// A server's error keeps its code and text. Callers that need CallStatus::was_sent or the error's detail
// use the transport directly.
template <class Response>
absl::StatusOr<Response> Invoke(net::Transport& transport, const std::string& address,
                                std::string_view method,
                                const google::protobuf::MessageLite& request,
                                const net::CallParameters& parameters) {
  const net::CallResult result =
      transport.Call(address, method, request.SerializeAsString(), parameters);
  if (!result.status.ok()) {
    return absl::Status(result.status.code, result.status.text);
  }
  Response response;
  if (!response.ParseFromString(result.response)) {
    return absl::UnavailableError(address + ": malformed response");
  }
  return response;
}

inline absl::StatusOr<v1::StatusResponse> QueryStatus(net::Transport& transport,
                                                      const std::string& address,
                                                      const net::CallParameters& parameters) {
  return Invoke<v1::StatusResponse>(transport, address, methods::kNativeStatus.path,
                                    v1::StatusRequest(), parameters);
}

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_NODE_RPC_INVOKE_H_
