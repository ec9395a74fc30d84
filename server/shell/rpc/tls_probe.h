// Learns from a TLS handshake what a port presents, and what it requires of clients.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_TLS_PROBE_H_
#define LOCKSTEP_SERVER_SHELL_RPC_TLS_PROBE_H_

#include <openssl/x509.h>

#include <functional>
#include <string>

#include "absl/status/statusor.h"
#include "net/proto/cluster.pb.h"
#include "server/shell/rpc/tls.h"

namespace lockstep::server::rpc {

// Sends no request. A port that asks for a certificate counts as requiring one only if `tls` has one: a client without
// learns the rest from its requests. Returns FailedPrecondition if the port at HOST:PORT fails the handshake.
absl::StatusOr<v1::ClientPort> ProbeTls(const std::string& address, const TlsClient& tls,
                                        const std::function<bool()>& is_canceled);

std::string DerOf(const X509* certificate);
std::string DerOf(const X509_NAME* name);

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_TLS_PROBE_H_
