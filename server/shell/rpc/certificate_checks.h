// Predicts from a member's own files when and why its TLS handshakes will fail. Times are Unix times in seconds.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_CERTIFICATE_CHECKS_H_
#define LOCKSTEP_SERVER_SHELL_RPC_CERTIFICATE_CHECKS_H_

#include <cstdint>
#include <limits>
#include <string>

#include "server/node/base/settings.h"
#include "server/shell/rpc/chain_verifier.h"
#include "server/shell/rpc/tls.h"

namespace lockstep::server::rpc {

// The earliest times among several certificates.
struct Expiry {
  std::int64_t expires = std::numeric_limits<std::int64_t>::max();
  // When a tenth of the lifetime is left, but at most 30 days. Automatic issuers renew before that.
  std::int64_t renewal_due = std::numeric_limits<std::int64_t>::max();

  void Include(const Expiry& other);
};

// REQUIRES, for all functions: `contents` has a chain.

// Covers the certificate, and those of its issuers that only its own file has.
Expiry ChainExpiry(const TlsContents& contents);

// Covers the trusted CAs that handshakes probably need. REQUIRES: `contents` has anchors.
Expiry AnchorExpiry(const TlsContents& contents, std::int64_t now);

// These return "" if they find no cause other than expiry.

// The clients' CAs for servers are not known, so this checks only the date and the key usage.
std::string WhyClientsReject(const TlsContents& contents, std::int64_t now);
// Assumes that peers have the same CAs, revocation list and `limits`. `host` is what they dial; "" is not checked.
std::string WhyPeersReject(const TlsContents& contents, const CertificateLimits& limits,
                           TlsRole role, const std::string& host);

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_CERTIFICATE_CHECKS_H_
