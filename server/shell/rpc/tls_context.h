// An OpenSSL context that follows its files. The certificate with its key, the CAs and the revocation list are reloaded
// independently: one that is unusable keeps its last good content, and does not hold back the others.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_TLS_CONTEXT_H_
#define LOCKSTEP_SERVER_SHELL_RPC_TLS_CONTEXT_H_

#include <openssl/ssl.h>

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/shell/rpc/pem_files.h"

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

struct TlsReload {
  bool is_renewed = false;
  // Each names a file and the cause, once for each change of that file.
  std::vector<absl::Status> errors;
};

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
  TlsContext context_;
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_TLS_CONTEXT_H_
