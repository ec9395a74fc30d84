// Client::Connect(): a client on the operating system and gRPC.

#include <memory>
#include <utility>

#include "absl/status/status.h"
#include "net/client.h"
#include "net/shell/grpc_transport.h"
#include "net/srv.h"
#include "net/system_environment.h"
#include "net/tls.h"

namespace lockstep::net {

absl::StatusOr<std::unique_ptr<Client>> Client::Connect(ClientOptions options) {
  absl::Status status;
  if (!options.discovery_srv.empty()) {
    status.Update(CheckDomain(options.discovery_srv));
  }
  if (!options.dns.server.empty()) {
    status.Update(CheckDnsServer(options.dns.server));
  }
  status.Update(Check(options.tls));
  if (!status.ok()) {
    return status;
  }
  std::shared_ptr<StreamingTransport> transport = NewGrpcTransport(options);
  return Create(std::move(options), &SystemEnvironment(), std::move(transport));
}

}  // namespace lockstep::net
