// Verifies the remote certificate by the rules of Go's crypto/x509, so that certificates made for etcd work.
//
// OpenSSL checks signatures, validity, path lengths, name constraints and key sizes. Unlike its defaults:
//   - any certificate of the CA file is a trust anchor, also an intermediate one, and several may have one name;
//   - a certificate may have the same subject as its CA;
//   - only the extended key usage restricts the purpose, and anyExtendedKeyUsage allows all;
//   - a wildcard stands for any one label, under a domain of any depth.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_CHAIN_VERIFIER_H_
#define LOCKSTEP_SERVER_SHELL_RPC_CHAIN_VERIFIER_H_

#include <openssl/ssl.h>
#include <openssl/x509.h>

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "server/shell/rpc/x509.h"

namespace lockstep::server::rpc {

// Which certificates are accepted.
struct TrustSettings {
  std::vector<SharedCertificate> anchors = {};  // empty: those that the system trusts
  std::set<std::string> revoked = {};           // serial numbers, in hexadecimal
  // Unless empty, the certificate must have one of these.
  std::vector<std::string> common_names = {};
  std::vector<std::string> hosts = {};  // as subjectAltName
};

// Makes the connections of `context` require a certificate. A client's connection also requires the name that
// SSL_set1_host() or X509_VERIFY_PARAM_set1_ip_asc() gives it.
void RequireCertificate(SSL_CTX* context, TrustSettings settings);

enum class TlsRole : std::uint8_t { kServer, kClient };

// Returns the X509_V_ code of a handshake in which the side with `role` presents `chain`, apart from the dialed host.
// REQUIRES: `chain` is not empty.
int VerifyPresentedChain(TrustSettings settings, const std::vector<SharedCertificate>& chain,
                         TlsRole role);

// Whether a subjectAltName matches `host`, which is a name or an IP address.
bool MatchesHost(X509* certificate, const std::string& host);

// Returns the subject's common name, or "" unless there is exactly one.
std::string CommonNameOf(const X509* certificate);

// The subjectAltNames of a certificate.
struct AltNames {
  std::vector<std::string> ips;  // in network order: 4 or 16 bytes
  std::vector<std::string> dns;
};
AltNames AltNamesOf(const X509* certificate);

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_CHAIN_VERIFIER_H_
