// TLS servers and clients whose certificate files may be renewed at any time.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_TLS_H_
#define LOCKSTEP_SERVER_SHELL_RPC_TLS_H_

#include <openssl/ssl.h>

#include <chrono>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "net/shell/mutex.h"
#include "net/tls.h"
#include "server/node/base/tls_version.h"
#include "server/shell/rpc/socket.h"
#include "server/shell/rpc/x509.h"

namespace lockstep::server::rpc {

using TlsContext = std::shared_ptr<SSL_CTX>;

// An empty path is not read.
struct TlsPaths {
  std::string cert_file = {};
  std::string key_file = {};
  std::string ca_file = {};
  std::string crl_file = {};  // its signature and dates do not count, as in etcd
};

struct TlsContents {
  std::vector<SharedCertificate> chain;  // begins with the certificate of `key`
  std::shared_ptr<EVP_PKEY> key;
  std::vector<SharedCertificate> anchors;  // the trusted CAs
  std::set<std::string> revoked;           // serial numbers
};

struct LoadedTls {
  TlsContents contents;
  absl::Status refusal;  // why a file is unusable, so that `contents` has its earlier version
};

// Returns `host` as certificates have it: without the zone of an IPv6 address, or the dot that may end a name.
std::string NormalizeHost(const std::string& host);

struct TlsReload {
  bool is_renewed = false;
  // Each names a file and the cause, once for each change of that file.
  std::vector<absl::Status> errors;
};

// An OpenSSL context that follows its files. The certificate with its key, the CAs and the revocation list are reloaded
// independently: one that is unusable keeps its last good content, and does not hold back the others.
// Not thread-safe.
class ReloadingContext {
 public:
  using Build = std::function<absl::StatusOr<TlsContext>(const TlsContents&)>;

  // InvalidArgument names the file or the setting that is wrong, and why.
  static absl::StatusOr<ReloadingContext> Load(TlsPaths paths, Build build);

  // Reads the files that have changed, and again those that were unusable.
  TlsReload Reload();
  // Builds a new context from the same contents.
  absl::Status Rebuild() { return Use(contents_); }

  const TlsContext& context() const { return context_; }
  LoadedTls loaded() const { return {contents_, refusal_}; }

 private:
  // Files that are only valid together.
  struct Group {
    std::vector<std::string> paths;
    absl::Status (*read)(const TlsPaths&, TlsContents*);
    std::string used_stamp = {};     // identifies the version of the files in use
    std::string refused_stamp = {};  // the last version that was reported as unusable
  };

  ReloadingContext() = default;
  // Changes nothing on an error.
  absl::Status Use(TlsContents contents);

  TlsPaths paths_;
  Build build_;
  std::vector<Group> groups_;
  TlsContents contents_;
  absl::Status refusal_;
  TlsContext context_;
};

// The versions, ciphers and certificates that a server or client accepts.
struct TlsPolicy {
  TlsVersion version_min = TlsVersion::kTls12;
  TlsVersion version_max = TlsVersion::kTls13;
  // TLS 1.2 suites by their RFC names, separated by commas. If empty, the secure ones that HTTP/2 allows. TLS 1.3 has
  // only such suites.
  std::string cipher_suites;
  // Further conditions on the remote certificate, if it is verified: it is not revoked, and has one of the common names
  // and one of the hosts. An empty field requires nothing.
  std::string crl_file = {};
  std::vector<std::string> common_names = {};
  std::vector<std::string> hosts = {};
};

struct TlsServerSettings {
  // Paths of PEM files: the server's certificate chain and its key.
  std::string cert_file;
  std::string key_file;
  // Generates a self-signed certificate instead, which clients cannot verify.
  bool is_self_signed = false;
  bool requires_client_cert = false;
  // The CAs of client certificates. If empty, the system's.
  std::string client_ca_file;
  TlsPolicy policy;
};

// Makes a connection of TlsServer choose HTTP/1.1 if its client offers that. Call it before the handshake.
void PreferHttp1(SSL* tls);

// Thread-safe.
class TlsServer {
 public:
  // InvalidArgument names the file or the setting that is wrong, and why.
  static absl::StatusOr<std::unique_ptr<TlsServer>> Load(TlsServerSettings settings);

  // Returns the TLS session for an accepted connection, or null if out of memory.
  Socket::Tls Start(int descriptor);

  // Reloads changed files for new connections, and replaces a self-signed certificate a month before it expires. Only
  // one thread may call it.
  TlsReload Renew();

  // Only the thread that calls Renew() may call this.
  LoadedTls loaded() const { return files_.loaded(); }

 private:
  TlsServer(ReloadingContext files, bool is_self_signed)
      : files_(std::move(files)), is_self_signed_(is_self_signed), context_(files_.context()) {}

  // Returns the expiry time of the server's certificate.
  std::chrono::sys_seconds expires() const;

  ReloadingContext files_;
  const bool is_self_signed_;
  mutable net::Mutex mutex_;
  TlsContext context_ ABSL_GUARDED_BY(mutex_);
};

// Thread-safe.
class TlsClient {
 public:
  // InvalidArgument names the file that is wrong, and why. Null if TLS is not enabled.
  static absl::StatusOr<std::shared_ptr<const TlsClient>> Load(const net::TlsFiles& files,
                                                               const TlsPolicy& policy = {});

  // Returns the TLS session for a connection to `host`, which the server's certificate must name, or null on failure.
  // Reloads changed files first; if they are invalid, the last good ones stay in use.
  Socket::Tls Start(int descriptor, const std::string& host) const;

  // Reloads changed files, and returns what the next connection uses.
  LoadedTls Reload() const;

 private:
  explicit TlsClient(ReloadingContext files) : files_(std::move(files)) {}

  mutable net::Mutex mutex_;
  mutable ReloadingContext files_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_TLS_H_
