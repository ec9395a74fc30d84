// Makes certificates: for nodes that have none of their own, and for those that are measured or tested.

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

// A certificate and the key that belongs to it.
struct CertifiedKey {
  std::unique_ptr<X509, FreeCertificate> certificate;
  std::unique_ptr<EVP_PKEY, FreeCertificate> key;
};

struct CertificateWanted {
  std::string name;                // the subject's
  std::vector<std::string> hosts;  // names and IP addresses that it is for; none: it signs others
  int days = 365;                  // that it is good for from now on; below 0, it has expired
};

// Signed by `issuer`, or by itself if that is null. Both pointers are null if it cannot be made.
CertifiedKey MakeCertificate(const CertificateWanted& wanted, const CertifiedKey* issuer);

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_CERTIFICATE_H_
