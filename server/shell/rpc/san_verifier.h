// Verifies that a TLS client connects from an address that its certificate names, by etcd's rules for
// the peer port: an IP address in subjectAltName, a DNS name that resolves to the address, or a name
// or wildcard that matches its reverse lookup. A certificate with neither kind of name is valid from
// any address.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_SAN_VERIFIER_H_
#define LOCKSTEP_SERVER_SHELL_RPC_SAN_VERIFIER_H_

#include <chrono>
#include <cstdint>
#include <future>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/shell/rpc/socket.h"

namespace lockstep::server::rpc {

// Never blocks: DNS lookups run on threads of their own. Belongs to one thread.
class SanVerifier {
 public:
  enum class Verdict : std::uint8_t { kMatch, kMismatch, kPending };

  // After kPending, call it again later. REQUIRES: the handshake is complete.
  Verdict Verify(const Socket& socket);

 private:
  struct Lookup {
    std::shared_future<bool> matches;
    std::optional<std::chrono::steady_clock::time_point> expires;  // unset while it runs
  };

  void ExpireLookups();

  // By IP address and DNS names. A result outlives its connection, so that a client that times out
  // during a slow lookup is admitted when it reconnects.
  std::map<std::pair<std::string, std::vector<std::string>>, Lookup> lookups_;
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_SAN_VERIFIER_H_
