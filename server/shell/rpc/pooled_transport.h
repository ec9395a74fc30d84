// The transport of a member to another cluster. Each call has a connection to itself, which a later call reuses.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_POOLED_TRANSPORT_H_
#define LOCKSTEP_SERVER_SHELL_RPC_POOLED_TRANSPORT_H_

#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "net/shell/mutex.h"
#include "net/transport.h"
#include "server/shell/rpc/tls.h"

namespace lockstep::server::rpc {

// Deadlines are on the clock of net::SystemEnvironment(). A stream sends all its requests with its first Read(), and
// accepts no later one. Streams must not outlive the transport.
class PooledTransport final : public net::StreamingTransport {
 public:
  // A null `tls` means plaintext.
  explicit PooledTransport(std::shared_ptr<const TlsClient> tls);
  ~PooledTransport() override;

  net::CallResult Call(const std::string& address, std::string_view method,
                       std::string_view request, const net::CallParameters& parameters) override;
  std::unique_ptr<net::CallStream> Open(const std::string& address, std::string_view method,
                                        const net::CallParameters& parameters) override;
  absl::StatusOr<std::vector<std::string>> LookUp(const std::string& service,
                                                  const std::string& domain,
                                                  Duration timeout) override;

 private:
  struct Connection;
  class Stream;

  absl::StatusOr<std::unique_ptr<Connection>> Take(const std::string& address,
                                                   const net::CallParameters& parameters);
  void Return(const std::string& address, std::unique_ptr<Connection> connection);

  const std::shared_ptr<const TlsClient> tls_;
  net::Mutex mutex_;
  // By address. The last one is used first.
  std::map<std::string, std::vector<std::unique_ptr<Connection>>> idle_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_POOLED_TRANSPORT_H_
