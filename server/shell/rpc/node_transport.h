// The transport of the calls that a node makes. Each call uses a connection of its own.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_NODE_TRANSPORT_H_
#define LOCKSTEP_SERVER_SHELL_RPC_NODE_TRANSPORT_H_

#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "core/types.h"
#include "net/transport.h"
#include "server/shell/rpc/tls.h"

namespace lockstep::server::rpc {

// Deadlines are on the clock of net::SystemEnvironment().
class NodeTransport final : public net::Transport {
 public:
  // A null `tls` means plaintext. `dns_server` is IP:PORT, or empty for the system's.
  NodeTransport(std::shared_ptr<const TlsClient> tls, std::string dns_server)
      : tls_(std::move(tls)), dns_server_(std::move(dns_server)) {}

  net::CallResult Call(const std::string& address, std::string_view method,
                       std::string_view request, const net::CallParameters& parameters) override;
  absl::StatusOr<std::vector<std::string>> LookUp(const std::string& service,
                                                  const std::string& domain,
                                                  Duration timeout) override;

 private:
  const std::shared_ptr<const TlsClient> tls_;
  const std::string dns_server_;
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_NODE_TRANSPORT_H_
