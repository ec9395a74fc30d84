#include "server/shell/rpc/tls.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <ctime>
#include <functional>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "server/shell/rpc/chain_verifier.h"
#include "server/shell/rpc/x509.h"
#include "storage/status.h"

namespace lockstep::server::rpc {
namespace {

// Returns a string that changes with the content, owner or mode of any of the files.
std::string StampOf(const std::vector<std::string>& paths) {
  std::string stamp;
  for (const std::string& path : paths) {
    struct stat file {};
    stat(path.c_str(), &file);
    absl::StrAppend(&stamp, file.st_ino, " ", file.st_size, " ", file.st_ctim.tv_sec, ".",
                    file.st_ctim.tv_nsec, ";");
  }
  return stamp;
}

absl::Status ReadIdentity(const TlsPaths& paths, TlsContents* contents) {
  LOCKSTEP_ASSIGN_OR_RETURN(contents->chain, ReadCertificates(paths.cert_file));
  LOCKSTEP_ASSIGN_OR_RETURN(contents->key, ReadPrivateKey(paths.key_file));
  const std::vector<SharedCertificate>& chain = contents->chain;
  const auto own = std::find_if(chain.begin(), chain.end(), [contents](const auto& each) {
    return X509_check_private_key(each.get(), contents->key.get()) == 1;
  });
  if (own == chain.begin()) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      own == chain.end()
          ? absl::StrCat(paths.key_file, ": the key does not match the certificate in ",
                         paths.cert_file)
          : absl::StrCat(paths.cert_file, ": the certificate of ", paths.key_file,
                         " must come first, before those of its CAs"));
}

absl::Status ReadAnchors(const TlsPaths& paths, TlsContents* contents) {
  LOCKSTEP_ASSIGN_OR_RETURN(contents->anchors, ReadCertificates(paths.ca_file));
  return absl::OkStatus();
}

absl::Status ReadRevocations(const TlsPaths& paths, TlsContents* contents) {
  LOCKSTEP_ASSIGN_OR_RETURN(contents->revoked, ReadRevokedSerials(paths.crl_file));
  return absl::OkStatus();
}

// HTTP/2 forbids OpenSSL's other TLS 1.2 suites.
constexpr char kDefaultCiphers[] = "ECDHE+AESGCM:ECDHE+CHACHA20";

constexpr std::chrono::hours kRenewSelfSignedBefore(31 * 24);

absl::Status OpenSslError(const std::string& what) {
  const char* const reason = ERR_reason_error_string(ERR_peek_last_error());
  return absl::InvalidArgumentError(absl::StrCat(what, ": ", reason != nullptr ? reason : "wrong"));
}

int OpenSslVersion(TlsVersion version) {
  return version == TlsVersion::kTls12 ? TLS1_2_VERSION : TLS1_3_VERSION;
}

// Converts RFC names to OpenSSL's. Returns "" if no usable TLS 1.2 suite remains.
absl::StatusOr<std::string> TranslateCiphers(const std::string& suites) {
  std::vector<std::string> translated;
  for (std::string suite :
       std::vector<std::string>(absl::StrSplit(suites, ',', absl::SkipEmpty()))) {
    suite += suite.ends_with("_CHACHA20_POLY1305") ? "_SHA256" : "";  // Go has both names
    const std::string_view name = OPENSSL_cipher_name(suite.c_str());
    const bool is_broken =
        suite.ends_with("_WITH_RC4_128_SHA") || suite.ends_with("_WITH_3DES_EDE_CBC_SHA");
    if (name == "(NONE)" && !is_broken) {
      return absl::InvalidArgumentError(
          absl::StrCat("cipher-suites: unknown cipher suite '", suite, "'"));
    }
    if (!is_broken &&
        absl::StrContains(suite, "_WITH_")) {  // those of TLS 1.3 are always on, as in Go
      translated.emplace_back(name);
    }
  }
  return absl::StrJoin(translated, ":");
}

absl::Status ApplyPolicy(SSL_CTX* tls, const TlsPolicy& policy) {
  if (SSL_CTX_set_min_proto_version(tls, OpenSslVersion(policy.version_min)) != 1 ||
      SSL_CTX_set_max_proto_version(tls, OpenSslVersion(policy.version_max)) != 1) {
    return OpenSslError("tls-min-version, tls-max-version");
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string ciphers,
                            policy.cipher_suites.empty()
                                ? absl::StatusOr<std::string>(kDefaultCiphers)
                                : TranslateCiphers(policy.cipher_suites));
  if (ciphers.empty()) {
    return policy.version_max == TlsVersion::kTls13 &&
                   SSL_CTX_set_min_proto_version(tls, TLS1_3_VERSION) == 1
               ? absl::OkStatus()
               : absl::InvalidArgumentError("cipher-suites: none of them can be used with TLS 1.2");
  }
  return SSL_CTX_set_cipher_list(tls, ciphers.c_str()) == 1 ? absl::OkStatus()
                                                            : OpenSslError("cipher-suites");
}

// ALPN: selects "h2" or "http/1.1". A client without ALPN is admitted too: its first bytes decide.
int ChooseProtocol(SSL* tls, const unsigned char** chosen, unsigned char* chosen_length,
                   const unsigned char* offered, unsigned int offered_length, void*) {
  const std::string_view served =
      SSL_get_app_data(tls) == nullptr ? "\2h2\10http/1.1" : "\10http/1.1\2h2";
  unsigned char* found = nullptr;
  if (SSL_select_next_proto(&found, chosen_length,
                            reinterpret_cast<const unsigned char*>(served.data()),
                            static_cast<unsigned int>(served.size()), offered,
                            offered_length) != OPENSSL_NPN_NEGOTIATED) {
    return SSL_TLSEXT_ERR_ALERT_FATAL;
  }
  *chosen = found;
  return SSL_TLSEXT_ERR_OK;
}

// Sets the certificate chain and key that this side presents.
absl::Status UseCertificate(SSL_CTX* tls, const TlsContents& contents, const std::string& cert_file,
                            const std::string& key_file) {
  const std::vector<SharedCertificate>& chain = contents.chain;
  if (chain.empty()) {
    return absl::InvalidArgumentError("no certificate file is set");
  }
  if (SSL_CTX_use_certificate(tls, chain.front().get()) != 1 ||
      !std::all_of(chain.begin() + 1, chain.end(), [tls](const SharedCertificate& each) {
        return SSL_CTX_ctrl(tls, SSL_CTRL_CHAIN_CERT, 1, each.get()) ==
               1;  // SSL_CTX_add1_chain_cert()
      })) {
    return OpenSslError(cert_file);
  }
  return SSL_CTX_use_PrivateKey(tls, contents.key.get()) == 1 ? absl::OkStatus()
                                                              : OpenSslError(key_file);
}

void Trust(SSL_CTX* tls, const TlsContents& contents, const TlsPolicy& policy) {
  RequireCertificate(tls, {contents.anchors, contents.revoked, policy.common_names, policy.hosts});
}

absl::StatusOr<TlsContext> BuildServerContext(const TlsServerSettings& settings,
                                              const TlsContents& contents) {
  ERR_clear_error();
  TlsContext context(SSL_CTX_new(TLS_server_method()), &SSL_CTX_free);
  if (context == nullptr) {
    return OpenSslError("TLS");
  }
  SSL_CTX* const tls = context.get();
  SSL_CTX_set_options(tls, SSL_OP_NO_RENEGOTIATION | SSL_OP_IGNORE_UNEXPECTED_EOF |
                               SSL_OP_NO_TICKET | SSL_OP_CIPHER_SERVER_PREFERENCE);
  SSL_CTX_set_mode(tls, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER |
                            SSL_MODE_RELEASE_BUFFERS);
  // With auto-retry, a read would not return as long as a client sends key updates.
  SSL_CTX_clear_mode(tls, SSL_MODE_AUTO_RETRY);
  // Disable session resumption, so that every connection's certificate is verified.
  SSL_CTX_set_num_tickets(tls, 0);
  SSL_CTX_set_session_cache_mode(tls, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_alpn_select_cb(tls, &ChooseProtocol, nullptr);

  LOCKSTEP_RETURN_IF_ERROR(ApplyPolicy(tls, settings.policy));
  if (settings.is_self_signed) {
    const CertifiedKey own = MakeCertificate({.name = "lockstep", .hosts = {"localhost"}}, nullptr);
    if (own.key == nullptr || SSL_CTX_use_certificate(tls, own.certificate.get()) != 1 ||
        SSL_CTX_use_PrivateKey(tls, own.key.get()) != 1) {
      return OpenSslError("cannot generate a self-signed certificate");
    }
    return context;
  }
  LOCKSTEP_RETURN_IF_ERROR(UseCertificate(tls, contents, settings.cert_file, settings.key_file));
  if (settings.requires_client_cert) {
    Trust(tls, contents, settings.policy);
  }
  return context;
}

absl::StatusOr<TlsContext> BuildClientContext(const net::TlsFiles& files, const TlsPolicy& policy,
                                              const TlsContents& contents) {
  ERR_clear_error();
  TlsContext context(SSL_CTX_new(TLS_client_method()), &SSL_CTX_free);
  SSL_CTX* const tls = context.get();
  if (tls == nullptr) {
    return OpenSslError("TLS");
  }
  LOCKSTEP_RETURN_IF_ERROR(ApplyPolicy(tls, policy));
  SSL_CTX_set_options(tls, SSL_OP_NO_RENEGOTIATION | SSL_OP_IGNORE_UNEXPECTED_EOF);
  SSL_CTX_set_mode(tls, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
  static constexpr std::array<unsigned char, 3> kHttp2 = {2, 'h', '2'};
  SSL_CTX_set_alpn_protos(tls, kHttp2.data(), kHttp2.size());
  if (!files.takes_any_certificate) {
    Trust(tls, contents, policy);
  }
  if (!files.cert_file.empty()) {
    LOCKSTEP_RETURN_IF_ERROR(UseCertificate(tls, contents, files.cert_file, files.key_file));
  }
  return context;
}

}  // namespace

std::string NormalizeHost(const std::string& host) {
  return host.substr(0, host.ends_with('.') ? host.size() - 1 : host.find('%'));
}

absl::StatusOr<ReloadingContext> ReloadingContext::Load(TlsPaths paths, Build build) {
  ReloadingContext loaded;
  loaded.groups_ = {{{paths.cert_file, paths.key_file}, &ReadIdentity},
                    {{paths.ca_file}, &ReadAnchors},
                    {{paths.crl_file}, &ReadRevocations}};
  std::erase_if(loaded.groups_, [](const Group& group) { return group.paths.front().empty(); });
  loaded.paths_ = std::move(paths);
  loaded.build_ = std::move(build);
  for (Group& group : loaded.groups_) {
    group.used_stamp = StampOf(group.paths);
    LOCKSTEP_RETURN_IF_ERROR(group.read(loaded.paths_, &loaded.contents_));
  }
  LOCKSTEP_RETURN_IF_ERROR(loaded.Rebuild());
  return loaded;
}

TlsReload ReloadingContext::Reload() {
  TlsReload reload;
  refusal_ = absl::OkStatus();
  for (Group& group : groups_) {
    const std::string stamp = StampOf(group.paths);
    if (stamp == group.used_stamp) {
      continue;
    }
    TlsContents contents = contents_;
    absl::Status status = group.read(paths_, &contents);
    if (status.ok()) {
      status = Use(std::move(contents));
    }
    refusal_.Update(status);
    if (status.ok()) {
      group.used_stamp = stamp;
      reload.is_renewed = true;
    } else if (std::exchange(group.refused_stamp, stamp) != stamp) {
      reload.errors.push_back(std::move(status));
    }
  }
  return reload;
}

absl::Status ReloadingContext::Use(TlsContents contents) {
  LOCKSTEP_ASSIGN_OR_RETURN(context_, build_(contents));
  contents_ = std::move(contents);
  return absl::OkStatus();
}

absl::StatusOr<std::unique_ptr<TlsServer>> TlsServer::Load(TlsServerSettings settings) {
  TlsPaths paths;
  const bool is_self_signed = settings.is_self_signed;
  if (!is_self_signed) {
    paths = {settings.cert_file, settings.key_file};
    if (settings.requires_client_cert) {
      paths.ca_file = settings.client_ca_file;
      paths.crl_file = settings.policy.crl_file;
    }
  }
  LOCKSTEP_ASSIGN_OR_RETURN(
      ReloadingContext files,
      ReloadingContext::Load(std::move(paths),
                             std::bind_front(&BuildServerContext, std::move(settings))));
  return std::unique_ptr<TlsServer>(new TlsServer(std::move(files), is_self_signed));
}

// Any pointer marks the connection for ChooseProtocol().
void PreferHttp1(SSL* tls) { SSL_set_app_data(tls, tls); }

Socket::Tls TlsServer::Start(int descriptor) {
  Socket::Tls tls;
  {
    const net::MutexLock lock(mutex_);
    tls.reset(SSL_new(context_.get()));  // keeps a reference to the context
  }
  if (tls != nullptr) {
    SSL_set_fd(tls.get(), descriptor);
    SSL_set_accept_state(tls.get());
  }
  return tls;
}

TlsReload TlsServer::Renew() {
  TlsReload reload = files_.Reload();
  if (is_self_signed_ && expires() < std::chrono::system_clock::now() + kRenewSelfSignedBefore) {
    absl::Status rebuilt = files_.Rebuild();
    reload.is_renewed = rebuilt.ok();
    if (!rebuilt.ok()) {
      reload.errors.push_back(std::move(rebuilt));
    }
  }
  const net::MutexLock lock(mutex_);
  context_ = files_.context();
  return reload;
}

std::chrono::sys_seconds TlsServer::expires() const {
  const net::MutexLock lock(mutex_);
  std::tm time{};
  ASN1_TIME_to_tm(X509_get0_notAfter(SSL_CTX_get0_certificate(context_.get())), &time);
  return std::chrono::sys_seconds(std::chrono::seconds(timegm(&time)));
}

absl::StatusOr<std::shared_ptr<const TlsClient>> TlsClient::Load(const net::TlsFiles& files,
                                                                 const TlsPolicy& policy) {
  if (!files.enabled) {
    return nullptr;
  }
  TlsPaths paths{files.cert_file, files.key_file};
  if (!files.takes_any_certificate) {
    paths.ca_file = files.ca_file;
    paths.crl_file = policy.crl_file;
  }
  LOCKSTEP_ASSIGN_OR_RETURN(
      ReloadingContext loaded,
      ReloadingContext::Load(std::move(paths),
                             std::bind_front(&BuildClientContext, files, policy)));
  return std::shared_ptr<const TlsClient>(new TlsClient(std::move(loaded)));
}

LoadedTls TlsClient::Reload() const {
  const net::MutexLock lock(mutex_);
  files_.Reload();
  return files_.loaded();
}

Socket::Tls TlsClient::Start(int descriptor, const std::string& host) const {
  Socket::Tls tls;
  {
    const net::MutexLock lock(mutex_);
    files_.Reload();
    tls.reset(SSL_new(files_.context().get()));
  }
  if (tls == nullptr) {
    return nullptr;
  }
  std::string name = NormalizeHost(host);
  if (name.empty()) {
    return nullptr;  // OpenSSL would check no name at all
  }
  if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(tls.get()), name.c_str()) != 1) {
    if (SSL_set1_host(tls.get(), name.c_str()) != 1) {
      return nullptr;
    }
    // Expands SSL_set_tlsext_host_name(), whose cast causes a compiler warning.
    SSL_ctrl(tls.get(), SSL_CTRL_SET_TLSEXT_HOSTNAME, TLSEXT_NAMETYPE_host_name, name.data());
  }
  SSL_set_fd(tls.get(), descriptor);
  SSL_set_connect_state(tls.get());
  return tls;
}

}  // namespace lockstep::server::rpc
