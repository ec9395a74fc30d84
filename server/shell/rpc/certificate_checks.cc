#include "server/shell/rpc/certificate_checks.h"

#include <openssl/err.h>
#include <openssl/x509_vfy.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <ctime>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/node/base/health_rules.h"

namespace lockstep::server::rpc {
namespace {

constexpr std::int64_t kRenewalMarginMax = kCertificateWarning.ns / Seconds(1).ns;

// Returns 0 for a malformed time, so that such an end of validity counts as past.
std::int64_t UnixTimeOf(const ASN1_TIME* time) {
  std::tm fields{};
  return ASN1_TIME_to_tm(time, &fields) == 1 ? timegm(&fields) : 0;
}

Expiry ExpiryOf(const X509* certificate) {
  const std::int64_t expires = UnixTimeOf(X509_get0_notAfter(certificate));
  const std::int64_t lifetime = expires - UnixTimeOf(X509_get0_notBefore(certificate));
  return {expires, expires - std::clamp<std::int64_t>(lifetime / 10, 0, kRenewalMarginMax)};
}

// Returns the matching certificate that expires last, or null.
X509* LongestValid(const std::vector<SharedCertificate>& certificates, const auto& matches) {
  X509* best = nullptr;
  for (const SharedCertificate& each : certificates) {
    if (matches(each.get()) &&
        (best == nullptr || ExpiryOf(each.get()).expires > ExpiryOf(best).expires)) {
      best = each.get();
    }
  }
  ERR_clear_error();
  return best;
}

X509* FindIssuer(X509* certificate, const std::vector<SharedCertificate>& candidates) {
  return LongestValid(candidates, [certificate](const X509* each) {
    return X509_NAME_cmp(X509_get_issuer_name(certificate), X509_get_subject_name(each)) == 0 &&
           X509_verify(certificate, X509_get0_pubkey(each)) == 1;
  });
}

// Follows the issuers within the chain, until the next one is an anchor or is missing.
std::vector<X509*> PathToAnchor(const TlsContents& contents) {
  std::vector<X509*> path = {contents.chain.front().get()};
  while (FindIssuer(path.back(), contents.anchors) == nullptr) {
    X509* const issuer = FindIssuer(path.back(), contents.chain);
    if (issuer == nullptr || std::ranges::find(path, issuer) != path.end()) {
      break;
    }
    path.push_back(issuer);
  }
  return path;
}

}  // namespace

void Expiry::Include(const Expiry& other) {
  expires = std::min(expires, other.expires);
  renewal_due = std::min(renewal_due, other.renewal_due);
}

Expiry ChainExpiry(const TlsContents& contents) {
  Expiry expiry;
  for (const X509* const certificate : PathToAnchor(contents)) {
    expiry.Include(ExpiryOf(certificate));
  }
  return expiry;
}

Expiry AnchorExpiry(const TlsContents& contents, std::int64_t now) {
  const std::vector<SharedCertificate>& anchors = contents.anchors;
  Expiry expiry = ExpiryOf(LongestValid(anchors, [](const X509*) { return true; }));
  if (const X509* const own = FindIssuer(PathToAnchor(contents).back(), anchors)) {
    expiry.Include(ExpiryOf(own));
  }
  // Others may depend on any valid CA that was not reissued. But issuers that rotate short-lived CAs leave the old ones
  // in the bundle until they expire.
  for (const SharedCertificate& anchor : anchors) {
    const Expiry its = ExpiryOf(anchor.get());
    const auto has_its_key = [&anchor](const X509* each) {
      return X509_PUBKEY_eq(X509_get_X509_PUBKEY(each), X509_get_X509_PUBKEY(anchor.get())) == 1;
    };
    if (its.expires > now && its.expires - its.renewal_due == kRenewalMarginMax &&
        LongestValid(anchors, has_its_key) == anchor.get()) {
      expiry.Include(its);
    }
  }
  return expiry;
}

std::string WhyClientsReject(const TlsContents& contents, std::int64_t now) {
  // Without the extension, all usages are allowed.
  if ((X509_get_extended_key_usage(contents.chain.front().get()) & (XKU_SSL_SERVER | XKU_ANYEKU)) ==
      0) {
    return "clients will reject this certificate: its extendedKeyUsage lacks serverAuth";
  }
  const auto is_early = [now](const X509* each) {
    return UnixTimeOf(X509_get0_notBefore(each)) > now;
  };
  return std::ranges::any_of(PathToAnchor(contents), is_early)
             ? "clients will reject this certificate: it is not yet valid"
             : "";
}

std::string WhyPeersReject(const TlsContents& contents, const CertificateLimits& limits,
                           TlsRole role, const std::string& host) {
  const int result =
      VerifyPresentedChain({contents.anchors, contents.revoked, limits.common_names, limits.hosts},
                           contents.chain, role);
  if (result != X509_V_OK && result != X509_V_ERR_CERT_HAS_EXPIRED) {
    return absl::StrCat(
        "peers with the same peer-trusted-ca-file and restrictions will reject this certificate: ",
        result == X509_V_ERR_APPLICATION_VERIFICATION ? "it has no allowed name"
                                                      : X509_verify_cert_error_string(result));
  }
  return host.empty() || MatchesHost(contents.chain.front().get(), NormalizeHost(host))
             ? ""
             : absl::StrCat("peers will reject this certificate: its subjectAltName lacks ", host);
}

}  // namespace lockstep::server::rpc
