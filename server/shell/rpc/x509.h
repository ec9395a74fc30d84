// Reads X.509 certificates, keys and revocation lists, and generates certificates for auto-tls, benchmarks and tests.
// Read errors are InvalidArgument, and name the file and the cause.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_X509_H_
#define LOCKSTEP_SERVER_SHELL_RPC_X509_H_

#include <openssl/evp.h>
#include <openssl/x509.h>

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace lockstep::server::rpc {

using SharedCertificate = std::shared_ptr<X509>;

// Returns at least one certificate, in file order.
absl::StatusOr<std::vector<SharedCertificate>> ReadCertificates(const std::string& path);

// Fails if the key has a passphrase.
absl::StatusOr<std::shared_ptr<EVP_PKEY>> ReadPrivateKey(const std::string& path);

// Returns the first public key, also in PKCS #1 form, or else the key of the first certificate.
absl::StatusOr<std::shared_ptr<EVP_PKEY>> ReadPublicKey(const std::string& path);

// Returns serial numbers in the form of SerialOf(). The file is DER, or PEM with one or more lists.
absl::StatusOr<std::set<std::string>> ReadRevokedSerials(const std::string& path);

// Returns the serial number in hexadecimal.
std::string SerialOf(const X509* certificate);

struct FreeCertificate {
  void operator()(X509* certificate) const { X509_free(certificate); }
  void operator()(EVP_PKEY* key) const { EVP_PKEY_free(key); }
};

struct CertifiedKey {
  std::unique_ptr<X509, FreeCertificate> certificate;
  std::unique_ptr<EVP_PKEY, FreeCertificate> key;
};

struct CertificateSpec {
  std::string name;                // the subject's common name
  std::vector<std::string> hosts;  // DNS names and IP addresses; empty for a CA
  int days = 365;                  // validity from now; negative: already expired
};

// Returns a certificate signed by `issuer`, or self-signed if that is null. Both pointers are null on failure.
CertifiedKey MakeCertificate(const CertificateSpec& spec, const CertifiedKey* issuer);

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_X509_H_
