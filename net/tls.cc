#include "net/tls.h"

#include <grpcpp/security/credentials.h>
#include <grpcpp/security/tls_certificate_provider.h>
#include <grpcpp/security/tls_certificate_verifier.h>
#include <grpcpp/security/tls_credentials_options.h>
#include <openssl/crypto.h>

#include <cerrno>
#include <cstring>
#include <fstream>

#include "absl/strings/str_cat.h"

namespace lockstep::net {
namespace {

// How often gRPC looks whether the files were renewed.
constexpr unsigned int kLookEverySeconds = 1;

absl::Status CheckReadable(const std::string& path) {
  errno = 0;
  const std::ifstream file(path);
  return file.good() && file.rdbuf()->in_avail() >= 0
             ? absl::OkStatus()
             : absl::InvalidArgumentError(absl::StrCat(path, ": ", std::strerror(errno)));
}

}  // namespace

absl::Status Check(const TlsFiles& files) {
  if (!files.enabled) {
    return absl::OkStatus();
  }
  if (files.cert_file.empty() != files.key_file.empty()) {
    return absl::InvalidArgumentError("a certificate and its key go together");
  }
  for (const std::string& path : {files.ca_file, files.cert_file, files.key_file}) {
    if (const absl::Status readable = path.empty() ? absl::OkStatus() : CheckReadable(path);
        !readable.ok()) {
      return readable;
    }
  }
  return absl::OkStatus();
}

std::shared_ptr<grpc::ChannelCredentials> MakeCredentials(const TlsFiles& files) {
  if (!files.enabled) {
    return grpc::InsecureChannelCredentials();
  }
  OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr);
  grpc::experimental::TlsChannelCredentialsOptions options;
  if (!files.ca_file.empty() || !files.cert_file.empty()) {
    options.set_certificate_provider(
        std::make_shared<grpc::experimental::FileWatcherCertificateProvider>(
            files.key_file, files.cert_file, files.ca_file, kLookEverySeconds));
  }
  if (!files.ca_file.empty()) {
    options.watch_root_certs();
  }
  if (!files.cert_file.empty()) {
    options.watch_identity_key_cert_pairs();
  }
  if (files.takes_any_certificate) {
    options.set_verify_server_certs(false);
    options.set_check_call_host(false);
    options.set_certificate_verifier(
        std::make_shared<grpc::experimental::NoOpCertificateVerifier>());
  }
  return grpc::experimental::TlsCredentials(options);
}

}  // namespace lockstep::net
