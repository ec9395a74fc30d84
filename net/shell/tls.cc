#include "net/tls.h"

#include <grpc/support/log.h>
#include <grpcpp/security/credentials.h>
#include <grpcpp/security/tls_certificate_provider.h>
#include <grpcpp/security/tls_certificate_verifier.h>
#include <grpcpp/security/tls_credentials_options.h>
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <cerrno>
#include <cstring>
#include <fstream>
#include <functional>

#include "absl/strings/str_cat.h"
#include "core/base/parsing.h"
#include "core/base/status_macros.h"

namespace lockstep::net {
namespace {

// How often gRPC checks whether the files were renewed.
constexpr unsigned int kReloadIntervalSeconds = 1;

absl::Status CheckReadable(const std::string& path) {
  errno = 0;
  std::ifstream file(path);
  std::string bytes;
  for (std::string line; std::getline(file, line);) {
    absl::StrAppend(&bytes, line, "\n");
  }
  if (!file.is_open() || file.bad()) {
    return absl::InvalidArgumentError(absl::StrCat(path, ": ", std::strerror(errno)));
  }
  const absl::Status text = DecodeText(bytes, path).status();
  return text.ok() ? text : absl::InvalidArgumentError(absl::StrCat(text.message(), ", in PEM"));
}

// False if either file cannot be parsed: gRPC reports that.
bool KeyIsOfAnotherCertificate(const TlsFiles& files) {
  using File = std::unique_ptr<BIO, decltype(&BIO_free)>;
  const File cert_file(BIO_new_file(files.cert_file.c_str(), "r"), &BIO_free);
  const File key_file(BIO_new_file(files.key_file.c_str(), "r"), &BIO_free);
  if (cert_file == nullptr || key_file == nullptr) {
    return false;
  }
  std::string no_passphrase;  // or OpenSSL would prompt for one
  const std::unique_ptr<X509, decltype(&X509_free)> certificate(
      PEM_read_bio_X509(cert_file.get(), nullptr, nullptr, no_passphrase.data()), &X509_free);
  const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> key(
      PEM_read_bio_PrivateKey(key_file.get(), nullptr, nullptr, no_passphrase.data()),
      &EVP_PKEY_free);
  return certificate != nullptr && key != nullptr &&
         X509_check_private_key(certificate.get(), key.get()) != 1;
}

// The host of HOST:PORT as certificates have it: without brackets, IPv6 zone or trailing dot.
std::string CertifiedHost(const std::string& target) {
  if (target.starts_with('[')) {
    return target.substr(1, target.find_first_of("%]") - 1);
  }
  const std::size_t colon = target.find(':');
  const std::string host = target.substr(0, colon == target.rfind(':') ? colon : target.find('%'));
  return host.substr(0, host.size() - (host.ends_with('.') ? 1 : 0));
}

// Matches the server's host against subjectAltName only; gRPC's default falls back to the Common
// Name. gRPC verifies the chain before it calls this.
class AltNameVerifier final : public grpc::experimental::ExternalCertificateVerifier {
 public:
  using Request = grpc::experimental::TlsCustomVerificationCheckRequest;

  bool Verify(Request* request, std::function<void(grpc::Status)>, grpc::Status* status) override {
    const grpc::string_ref target = request->target_name();
    const grpc::string_ref pem = request->peer_cert();
    const std::string host = CertifiedHost({target.data(), target.size()});
    const std::unique_ptr<BIO, decltype(&BIO_free)> input(
        BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())), &BIO_free);
    const std::unique_ptr<X509, decltype(&X509_free)> certificate(
        input == nullptr ? nullptr : PEM_read_bio_X509(input.get(), nullptr, nullptr, nullptr),
        &X509_free);
    if (certificate != nullptr && Matches(certificate.get(), host)) {
      *status = grpc::Status::OK;
    } else {
      *status = {grpc::StatusCode::UNAUTHENTICATED,
                 absl::StrCat("the server certificate's subjectAltName does not match ", host)};
      // Use the format in which gRPC logs other handshake failures.
      gpr_log(GPR_ERROR, "SSL routines::%s", status->error_message().c_str());
    }
    return true;  // synchronous, so there is never a verification to cancel
  }
  void Cancel(Request*) override {}

 private:
  static bool Matches(X509* certificate, const std::string& host) {
    constexpr int kNotAnIpAddress = -2;
    const int as_ip = X509_check_ip_asc(certificate, host.c_str(), 0);
    if (as_ip != kNotAnIpAddress) {
      return as_ip == 1;
    }
    return X509_check_host(
               certificate, host.data(), host.size(),
               X509_CHECK_FLAG_NEVER_CHECK_SUBJECT | X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS,
               nullptr) == 1;
  }
};

}  // namespace

absl::Status Check(const TlsFiles& files) {
  if (!files.enabled) {
    return absl::OkStatus();
  }
  if (files.cert_file.empty() != files.key_file.empty()) {
    return absl::InvalidArgumentError("a client certificate and its key must be given together");
  }
  for (const std::string& path : {files.ca_file, files.cert_file, files.key_file}) {
    LOCKSTEP_RETURN_IF_ERROR(path.empty() ? absl::OkStatus() : CheckReadable(path));
  }
  if (files.cert_file.empty()) {
    return absl::OkStatus();
  }
  OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr);
  const bool mismatched = KeyIsOfAnotherCertificate(files);
  ERR_clear_error();
  if (mismatched) {
    return absl::InvalidArgumentError(absl::StrCat(
        files.key_file, ": the key does not match the certificate in ", files.cert_file));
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
            files.key_file, files.cert_file, files.ca_file, kReloadIntervalSeconds));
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
  } else {
    options.set_certificate_verifier(AltNameVerifier::Create<AltNameVerifier>());
  }
  return grpc::experimental::TlsCredentials(options);
}

}  // namespace lockstep::net
