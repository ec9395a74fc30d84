// Generates X.509 certificates for auto-tls, benchmarks and tests.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_CERTIFICATE_H_
#define LOCKSTEP_SERVER_SHELL_RPC_CERTIFICATE_H_

#include <openssl/evp.h>
#include <openssl/x509.h>

#include <memory>
#include <string>
#include <vector>

namespace lockstep::server::rpc {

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

#endif  // LOCKSTEP_SERVER_SHELL_RPC_CERTIFICATE_H_
