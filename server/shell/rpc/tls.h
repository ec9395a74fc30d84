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
#include "server/shell/rpc/tls_context.h"

namespace lockstep::server::rpc {

// What a connection may negotiate and accept, at either end.
struct TlsPolicy {
  TlsVersion version_min = TlsVersion::kTls12;
  TlsVersion version_max = TlsVersion::kTls13;
  // For TLS 1.2, by their names in RFC 5246 and its successors, separated by commas. Empty: those
  // that HTTP/2 allows and nobody has broken. TLS 1.3 has no others.
  std::string cipher_suites;
  // What the other end's certificate must also meet, if it is verified: see TrustSettings and TlsPaths.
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

  // Reloads changed files for new connections. A certificate of the server's own is replaced a month before it
  // expires. To be called by one thread.
  TlsReload Renew();

  // Until when the server's certificate is good.
  std::chrono::sys_seconds expires() const;

 private:
  TlsServer(ReloadingContext files, bool makes_certificate)
      : files_(std::move(files)),
        makes_certificate_(makes_certificate),
        context_(files_.context()) {}

  ReloadingContext files_;
  const bool makes_certificate_;
  mutable std::mutex mutex_;
  TlsContext context_;  // guarded by mutex_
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
  explicit TlsClient(ReloadingContext files) : files_(std::move(files)) {}

  mutable std::mutex mutex_;
  mutable ReloadingContext files_;  // guarded by mutex_
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_TLS_H_
