// The transport of a real client, on gRPC's library.

#ifndef LOCKSTEP_NET_SHELL_GRPC_TRANSPORT_H_
#define LOCKSTEP_NET_SHELL_GRPC_TRANSPORT_H_

#include <memory>

#include "net/client.h"

namespace lockstep::net {

// REQUIRES: Check(options.tls) was OK.
std::shared_ptr<StreamingTransport> MakeGrpcTransport(const ClientOptions& options);

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_SHELL_GRPC_TRANSPORT_H_
