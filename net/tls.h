// The files by which a connection to a node is encrypted and both ends are known to each other.

#ifndef LOCKSTEP_NET_TLS_H_
#define LOCKSTEP_NET_TLS_H_

#include <memory>
#include <string>

#include "absl/status/status.h"

namespace grpc {
class ChannelCredentials;
}

namespace lockstep::net {

// Paths of PEM files. They may be renewed at any time: new connections use what is there then.
struct TlsFiles {
  // Without it, a connection is in the clear and all else means nothing.
  bool enabled = false;
  // Who signs the nodes' certificates; empty: whom the system trusts.
  std::string ca_file;
  // What this end shows the node, if it asks; both or neither.
  std::string cert_file;
  std::string key_file;
  // The node's certificate is not checked: what is sent is hidden from who only listens, and who answers may be
  // anybody.
  bool takes_any_certificate = false;
};

// InvalidArgument names a file that is missing or cannot be read, or the one of a pair that is not
// given.
absl::Status Check(const TlsFiles& files);

// For new channels. With TLS, it tells OpenSSL not to free its state at exit(), when gRPC's threads may
// still use it. A program that uses OpenSSL earlier must pass OPENSSL_INIT_NO_ATEXIT by itself.
// REQUIRES: Check(files) was OK.
std::shared_ptr<grpc::ChannelCredentials> MakeCredentials(const TlsFiles& files);

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_TLS_H_
