// Both ends of TLS: certificates from files that may be renewed at any time.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_TLS_H_
#define LOCKSTEP_SERVER_SHELL_RPC_TLS_H_

#include <chrono>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "net/tls.h"
#include "server/node/base/tls_version.h"
#include "server/shell/rpc/socket.h"

namespace lockstep::server::rpc {

struct FreeTlsContext {
  void operator()(SSL_CTX* context) const { SSL_CTX_free(context); }
};
using TlsContext = std::unique_ptr<SSL_CTX, FreeTlsContext>;

// What a connection may negotiate and accept, at either end.
struct TlsPolicy {
  TlsVersion version_min = TlsVersion::kTls12;
  TlsVersion version_max = TlsVersion::kTls13;
  // For TLS 1.2, by their names in RFC 5246 and its successors, separated by commas. Empty: those
  // that HTTP/2 allows and nobody has broken. TLS 1.3 has no others.
  std::string cipher_suites;
  // What the other end's certificate must also meet, if it is verified: see TrustSettings.
  std::string crl_file = {};
  std::vector<std::string> common_names = {};
  std::vector<std::string> hosts = {};
};

struct TlsServerSettings {
  // Paths of PEM files: the server's certificate with those that lead to its issuer, and its key.
  std::string cert_file;
  std::string key_file;
  // In place of the files, the server makes a certificate for itself. Who connects cannot check it.
  bool makes_certificate = false;
  // Clients must show a certificate.
  bool demands_client_cert = false;
  // Who signs the clients' certificates; empty: whom the system trusts.
  std::string client_ca_file;
  TlsPolicy policy;
};

// Thread-safe.
class TlsServer {
 public:
  // InvalidArgument names the file or the setting that is wrong, and why.
  static absl::StatusOr<std::unique_ptr<TlsServer>> Load(TlsServerSettings settings);

  // The server's end of a new connection; null if there is no memory for it.
  Socket::Tls Start(int descriptor);

  // Looks whether files have changed since they were last read, and if so uses the new ones for new
  // connections. True if it does. On InvalidArgument it goes on with what it has. A certificate of the server's
  // own is made anew a month before it expires.
  absl::StatusOr<bool> Renew();

  // Until when the server's certificate is good.
  std::chrono::sys_seconds expires() const;

 private:
  explicit TlsServer(TlsServerSettings settings) : settings_(std::move(settings)) {}
  absl::StatusOr<TlsContext> Read() const;
  std::string Stamp() const;

  const TlsServerSettings settings_;
  mutable std::mutex mutex_;
  TlsContext context_;  // guarded by mutex_, as all below
  std::string stamp_;   // of the files that context_ has, or that were refused
};

// Thread-safe.
class TlsClient {
 public:
  // InvalidArgument names the file that is wrong, and why. Null if TLS is not enabled.
  static absl::StatusOr<std::shared_ptr<const TlsClient>> Load(const net::TlsFiles& files,
                                                               const TlsPolicy& policy = {});

  // The client's end of a new connection to `host`, whose certificate must name it; null if there is
  // no memory for it. Files that have changed are read first. If they are wrong, the last good ones
  // stay in use.
  Socket::Tls Start(int descriptor, const std::string& host) const;

 private:
  TlsClient(net::TlsFiles files, TlsPolicy policy)
      : files_(std::move(files)), policy_(std::move(policy)) {}
  absl::StatusOr<TlsContext> Read() const;
  // With mutex_ held.
  absl::Status Renew() const;

  const net::TlsFiles files_;
  const TlsPolicy policy_;
  mutable std::mutex mutex_;
  mutable TlsContext context_;  // guarded by mutex_, as all below
  mutable std::string stamp_;   // of the files that context_ has
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_TLS_H_
