// The TLS settings of a client.

#ifndef LOCKSTEP_NET_TLS_H_
#define LOCKSTEP_NET_TLS_H_

#include <memory>
#include <string>

#include "absl/status/status.h"

namespace grpc {
class ChannelCredentials;
}

namespace lockstep::net {

// Paths of PEM files. The files may be replaced at any time; new connections use the new contents.
struct TlsFiles {
  // If false, connections are plaintext and the other fields are ignored.
  bool enabled = false;
  // The CA that signs the nodes' certificates. If empty, the system's trust store is used.
  std::string ca_file;
  // The client certificate and its key. Set both or neither.
  std::string cert_file;
  std::string key_file;
  // Skips verification of the node's certificate: traffic is encrypted, but the server is not authenticated.
  bool takes_any_certificate = false;
};

// Returns InvalidArgument if a file is missing or unreadable, or if the certificate and the key do not form a pair.
absl::Status Check(const TlsFiles& files);

// Returns credentials for new channels. With TLS, it keeps OpenSSL from freeing its state at exit(), when gRPC's
// threads may still use it. A program that uses OpenSSL earlier must pass OPENSSL_INIT_NO_ATEXIT itself.
// REQUIRES: Check(files) was OK.
std::shared_ptr<grpc::ChannelCredentials> MakeCredentials(const TlsFiles& files);

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_TLS_H_
