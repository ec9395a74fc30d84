// The transport of a real client, on gRPC's library.

#ifndef LOCKSTEP_NET_SHELL_GRPC_TRANSPORT_H_
#define LOCKSTEP_NET_SHELL_GRPC_TRANSPORT_H_

#include <memory>

#include "net/client.h"
#include "net/transport.h"

namespace lockstep::net {

// The transport's deadlines are on the clock of SystemEnvironment(). REQUIRES: Check(options.tls) was OK.
std::shared_ptr<StreamingTransport> NewGrpcTransport(const ClientOptions& options);

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_SHELL_GRPC_TRANSPORT_H_
