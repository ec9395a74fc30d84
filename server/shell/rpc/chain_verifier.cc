#include "server/shell/rpc/chain_verifier.h"

#include <openssl/err.h>
#include <openssl/x509_vfy.h>
#include <openssl/x509v3.h>
#include <unistd.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <memory>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/string_view.h"
#include "server/shell/rpc/x509.h"

namespace lockstep::server::rpc {
namespace {

using Store = std::shared_ptr<X509_STORE>;

Store StoreOf(const std::vector<SharedCertificate>& anchors) {
  Store store(X509_STORE_new(), &X509_STORE_free);
  for (const SharedCertificate& anchor : anchors) {
    X509_STORE_add_cert(store.get(), anchor.get());
  }
  return store;
}

// The OpenSSL of the archive and the wheel looks in Debian's directory. Where that does not exist,
// and the environment names no CAs, uses the bundle of another distribution.
void AddSystemCas(X509_STORE* store) {
  X509_STORE_set_default_paths(store);
  if (std::getenv(X509_get_default_cert_file_env()) != nullptr ||
      std::getenv(X509_get_default_cert_dir_env()) != nullptr ||
      access(X509_get_default_cert_area(), F_OK) == 0) {
    return;
  }
  for (const char* const bundle :
       {"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt",
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", "/etc/ssl/ca-bundle.pem"}) {
    if (access(bundle, F_OK) == 0) {
      X509_STORE_load_file(store, bundle);
      ERR_clear_error();
      return;
    }
  }
}

bool MatchesName(absl::string_view pattern, absl::string_view host) {
  if (pattern.size() > 2 && absl::StartsWith(pattern, "*.")) {
    const std::size_t dot = host.find('.');
    return dot != 0 && dot != absl::string_view::npos &&
           absl::EqualsIgnoreCase(pattern.substr(1), host.substr(dot));
  }
  return absl::EqualsIgnoreCase(pattern, host);
}

// Empty for a client that was given no host.
std::string ExpectedHost(SSL* connection) {
  X509_VERIFY_PARAM* const parameters = SSL_get0_param(connection);
  if (const char* const name = X509_VERIFY_PARAM_get0_host(parameters, 0)) {
    return name;
  }
  char* const address = X509_VERIFY_PARAM_get1_ip_asc(parameters);
  std::string text = address == nullptr ? "" : address;
  OPENSSL_free(address);
  return text;
}

// The Verify functions return one of OpenSSL's X509_V_ codes.
class ChainVerifier {
 public:
  explicit ChainVerifier(TrustSettings settings)
      : settings_(std::move(settings)), store_(StoreOf(settings_.anchors)) {
    if (settings_.anchors.empty()) {
      AddSystemCas(store_.get());
    }
  }

  int Verify(SSL* connection, X509* leaf, STACK_OF(X509) * presented) const {
    const TlsRole role = SSL_is_server(connection) == 1 ? TlsRole::kClient : TlsRole::kServer;
    const int result = Verify(role, SSL_get_security_level(connection), leaf, presented);
    return result == X509_V_OK && role == TlsRole::kServer &&
                   !MatchesHost(leaf, ExpectedHost(connection))
               ? X509_V_ERR_HOSTNAME_MISMATCH
               : result;
  }

  int Verify(TlsRole role, int security_level, X509* leaf, STACK_OF(X509) * presented) const {
    const Purpose purpose{.usage = static_cast<std::uint32_t>(
                              role == TlsRole::kClient ? XKU_SSL_CLIENT : XKU_SSL_SERVER),
                          .level = security_level};
    int result = VerifyChain(store_, leaf, presented, purpose);
    // OpenSSL tries only the first anchor of a name, and takes a certificate with its CA's subject for self-signed.
    for (auto anchor = settings_.anchors.begin();
         result != X509_V_OK && anchor != settings_.anchors.end(); ++anchor) {
      if ((settings_.anchors.size() > 1 &&
           VerifyChain(StoreOf({*anchor}), leaf, presented, purpose) == X509_V_OK) ||
          IsIssuedUnderOwnName(leaf, *anchor, purpose)) {
        result = X509_V_OK;
      }
    }
    if (result != X509_V_OK) {
      return result;
    }
    return IsRevoked(leaf, presented) ? X509_V_ERR_CERT_REVOKED
           : IsAllowed(leaf)          ? X509_V_OK
                                      : X509_V_ERR_APPLICATION_VERIFICATION;
  }

 private:
  struct Purpose {
    std::uint32_t usage = 0;
    int level = 0;  // OpenSSL's security level: it refuses short keys and broken digests
  };

  static int VerifyChain(const Store& store, X509* leaf, STACK_OF(X509) * presented,
                         const Purpose& purpose) {
    const std::unique_ptr<X509_STORE_CTX, decltype(&X509_STORE_CTX_free)> context(
        X509_STORE_CTX_new(), &X509_STORE_CTX_free);
    if (context == nullptr ||
        X509_STORE_CTX_init(context.get(), store.get(), leaf, presented) != 1) {
      return X509_V_ERR_OUT_OF_MEM;
    }
    X509_STORE_CTX_set_flags(context.get(), X509_V_FLAG_PARTIAL_CHAIN);
    X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(context.get()), purpose.level);
    if (X509_verify_cert(context.get()) != 1) {
      const int error = X509_STORE_CTX_get_error(context.get());
      return error == X509_V_OK ? X509_V_ERR_UNSPECIFIED : error;
    }
    const STACK_OF(X509)* const chain = X509_STORE_CTX_get0_chain(context.get());
    for (int i = 0; i < sk_X509_num(chain); ++i) {
      X509* const link = sk_X509_value(chain, i);
      // Without the extension, all bits are set.
      if ((X509_get_extended_key_usage(link) & (purpose.usage | XKU_ANYEKU)) == 0) {
        return X509_V_ERR_INVALID_PURPOSE;
      }
      // OpenSSL lets any anchor sign that has keyCertSign. Only a root may lack basicConstraints.
      if (i > 0 && X509_check_ca(link) != 1 && X509_self_signed(link, 1) != 1) {
        return X509_V_ERR_INVALID_CA;
      }
    }
    return X509_V_OK;
  }

  static bool IsIssuedUnderOwnName(X509* leaf, const SharedCertificate& anchor,
                                   const Purpose& purpose) {
    constexpr int kSignatureBitsMin = 112;  // SHA-1 and MD5 have fewer
    int bits = 0;
    const X509_NAME* const name = X509_get_subject_name(anchor.get());
    if (X509_NAME_cmp(X509_get_subject_name(leaf), name) != 0 ||
        X509_NAME_cmp(X509_get_issuer_name(leaf), name) != 0 || X509_check_ca(anchor.get()) != 1 ||
        X509_get_ext_by_NID(anchor.get(), NID_name_constraints, -1) >= 0 ||
        X509_verify(leaf, X509_get0_pubkey(anchor.get())) != 1 ||
        X509_get_signature_info(leaf, nullptr, nullptr, &bits, nullptr) != 1 ||
        bits < kSignatureBitsMin) {
      return false;
    }
    // Verify each certificate alone, for its dates, key, usage and critical extensions.
    X509_up_ref(leaf);
    const SharedCertificate own(leaf, &X509_free);
    return VerifyChain(StoreOf({anchor}), anchor.get(), nullptr, purpose) == X509_V_OK &&
           VerifyChain(StoreOf({own}), leaf, nullptr, purpose) == X509_V_OK;
  }

  bool IsRevoked(const X509* leaf, const STACK_OF(X509) * presented) const {
    bool is_revoked = settings_.revoked.contains(SerialOf(leaf));
    for (int i = 0; i < sk_X509_num(presented); ++i) {
      is_revoked = is_revoked || settings_.revoked.contains(SerialOf(sk_X509_value(presented, i)));
    }
    return is_revoked;
  }

  bool IsAllowed(X509* leaf) const {
    const std::vector<std::string>& names = settings_.common_names;
    const std::vector<std::string>& hosts = settings_.hosts;
    return (names.empty() ||
            std::find(names.begin(), names.end(), CommonNameOf(leaf)) != names.end()) &&
           (hosts.empty() ||
            std::any_of(hosts.begin(), hosts.end(),
                        [leaf](const std::string& host) { return MatchesHost(leaf, host); }));
  }

  const TrustSettings settings_;
  const Store store_;
};

int VerifyForTls(X509_STORE_CTX* context, void* verifier) {
  auto* const connection =
      static_cast<SSL*>(X509_STORE_CTX_get_ex_data(context, SSL_get_ex_data_X509_STORE_CTX_idx()));
  ERR_set_mark();
  const int result = static_cast<const ChainVerifier*>(verifier)->Verify(
      connection, X509_STORE_CTX_get0_cert(context), X509_STORE_CTX_get0_untrusted(context));
  ERR_pop_to_mark();
  X509_STORE_CTX_set_error(context, result);
  return result == X509_V_OK ? 1 : 0;
}

// The slot by which a context owns its verifier.
int VerifierSlot() {
  static const int slot = SSL_CTX_get_ex_new_index(
      0, nullptr, nullptr, nullptr, [](void*, void* verifier, CRYPTO_EX_DATA*, int, long, void*) {
        delete static_cast<ChainVerifier*>(verifier);
      });
  return slot;
}

}  // namespace

int VerifyPresentedChain(TrustSettings settings, const std::vector<SharedCertificate>& chain,
                         TlsRole role) {
  STACK_OF(X509)* const presented = sk_X509_new_null();
  for (const SharedCertificate& certificate : chain) {
    if (sk_X509_push(presented, certificate.get()) <= 0) {
      sk_X509_free(presented);
      return X509_V_ERR_OUT_OF_MEM;
    }
  }
  // OpenSSL applies the security level to a chain when it loads it.
  const int result = ChainVerifier(std::move(settings))
                         .Verify(role, /*security_level=*/0, chain.front().get(), presented);
  sk_X509_free(presented);
  ERR_clear_error();
  return result;
}

bool MatchesHost(X509* certificate, const std::string& host) {
  constexpr int kNoAddress = -2;
  if (const int matches = X509_check_ip_asc(certificate, host.c_str(), 0); matches != kNoAddress) {
    return matches == 1;
  }
  const AltNames names = AltNamesOf(certificate);
  return std::any_of(names.dns.begin(), names.dns.end(),
                     [&host](const std::string& name) { return MatchesName(name, host); });
}

std::string CommonNameOf(const X509* certificate) {
  const X509_NAME* const subject = X509_get_subject_name(certificate);
  const int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
  if (at < 0 || X509_NAME_get_index_by_NID(subject, NID_commonName, at) >= 0) {
    return "";
  }
  unsigned char* bytes = nullptr;
  const int length =
      ASN1_STRING_to_UTF8(&bytes, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
  std::string name =
      length <= 0 ? ""
                  : std::string(reinterpret_cast<char*>(bytes), static_cast<std::size_t>(length));
  OPENSSL_free(bytes);
  return name;
}

AltNames AltNamesOf(const X509* certificate) {
  const std::unique_ptr<GENERAL_NAMES, decltype(&GENERAL_NAMES_free)> all(
      static_cast<GENERAL_NAMES*>(
          X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)),
      &GENERAL_NAMES_free);
  AltNames names;
  for (int i = 0; i < sk_GENERAL_NAME_num(all.get()); ++i) {
    const GENERAL_NAME* const name = sk_GENERAL_NAME_value(all.get(), i);
    if (name->type == GEN_IPADD || name->type == GEN_DNS) {
      const ASN1_STRING* const value = name->type == GEN_DNS ? name->d.dNSName : name->d.iPAddress;
      (name->type == GEN_DNS ? names.dns : names.ips)
          .emplace_back(reinterpret_cast<const char*>(ASN1_STRING_get0_data(value)),
                        static_cast<std::size_t>(ASN1_STRING_length(value)));
    }
  }
  return names;
}

void RequireCertificate(SSL_CTX* context, TrustSettings settings) {
  for (const SharedCertificate& anchor : settings.anchors) {
    SSL_CTX_add_client_CA(context, anchor.get());  // clients choose their certificate by these
    // OpenSSL completes this end's own chain from these.
    X509_STORE_add_cert(SSL_CTX_get_cert_store(context), anchor.get());
  }
  auto verifier = std::make_unique<ChainVerifier>(std::move(settings));
  SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nullptr);
  SSL_CTX_set_cert_verify_callback(context, &VerifyForTls, verifier.get());
  SSL_CTX_set_ex_data(context, VerifierSlot(), verifier.release());
}

}  // namespace lockstep::server::rpc
