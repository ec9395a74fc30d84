#include "server/shell/rpc/certificates.h"

#include <algorithm>
#include <ctime>
#include <utility>

#include "absl/strings/str_cat.h"
#include "net/tls.h"
#include "server/node/base/health_rules.h"
#include "server/shell/rpc/x509.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

constexpr std::chrono::seconds kReloadInterval(1);
constexpr std::chrono::seconds kExpiryReadInterval(10);
constexpr std::chrono::seconds kWarnBefore(kCertificateWarning.ns / Seconds(1).ns);
constexpr std::chrono::hours kExpiryWarningInterval(24);
constexpr Duration kTlsWarningInterval = Seconds(10);

absl::StatusOr<std::unique_ptr<rpc::TlsServer>> LoadFor(const char* setting,
                                                        rpc::TlsServerSettings settings) {
  absl::StatusOr<std::unique_ptr<rpc::TlsServer>> tls = rpc::TlsServer::Load(std::move(settings));
  if (!tls.ok()) {
    return absl::InvalidArgumentError(absl::StrCat(setting, ": ", tls.status().message()));
  }
  return tls;
}

rpc::TlsPolicy PolicyOf(const Settings& settings, const CertificateLimits& limits = {}) {
  return {.version_min = settings.tls_version_min,
          .version_max = settings.tls_version_max,
          .cipher_suites = settings.cipher_suites,
          .crl_file = limits.crl_file,
          .common_names = limits.common_names,
          .hosts = limits.hosts};
}

net::TlsFiles FilesToPeers(const Settings& settings) {
  const bool has_own = !settings.peer_client_cert_file.empty();
  return {.enabled = settings.peers_use_tls(),
          .ca_file = settings.peer_trusted_ca_file,
          .cert_file = has_own ? settings.peer_client_cert_file : settings.peer_cert_file,
          .key_file = has_own ? settings.peer_client_key_file : settings.peer_key_file,
          .takes_any_certificate = settings.peer_auto_tls};
}

net::TlsFiles FilesToClientPorts(const Settings& settings) {
  return {.enabled = settings.clients_use_tls(),
          .ca_file = settings.trusted_ca_file.empty() ? settings.peer_trusted_ca_file
                                                      : settings.trusted_ca_file,
          .cert_file = settings.cert_file,
          .key_file = settings.key_file,
          .takes_any_certificate = settings.auto_tls};
}

}  // namespace

absl::StatusOr<OutgoingTls> OutgoingTls::Load(const Settings& settings) {
  LOCKSTEP_ASSIGN_OR_RETURN(
      const auto to_peers,
      rpc::TlsClient::Load(FilesToPeers(settings), PolicyOf(settings, settings.peer_certificates)));
  LOCKSTEP_ASSIGN_OR_RETURN(const auto to_clients,
                            rpc::TlsClient::Load(FilesToClientPorts(settings), PolicyOf(settings)));
  return OutgoingTls{.peers = to_peers, .clients = to_clients};
}

absl::StatusOr<std::unique_ptr<Certificates>> Certificates::Load(const Settings& settings,
                                                                 EventLog* log) {
  std::unique_ptr<Certificates> certificates(new Certificates(log));
  rpc::TlsServerSettings tls;
  if (settings.clients_use_tls()) {
    tls.policy = PolicyOf(settings, settings.client_certificates);
    tls.cert_file = settings.cert_file;
    tls.key_file = settings.key_file;
    tls.client_ca_file = settings.trusted_ca_file;
    tls.requires_client_cert = settings.client_cert_auth || !settings.trusted_ca_file.empty();
    tls.is_self_signed = settings.auto_tls;
    LOCKSTEP_ASSIGN_OR_RETURN(certificates->clients_.tls,
                              LoadFor(certificates->clients_.setting, tls));
  }
  if (settings.peers_use_tls()) {
    tls.policy = PolicyOf(settings, settings.peer_certificates);
    tls.cert_file = settings.peer_cert_file;
    tls.key_file = settings.peer_key_file;
    tls.client_ca_file = settings.peer_trusted_ca_file;
    tls.requires_client_cert = !settings.peer_auto_tls;
    tls.is_self_signed = settings.peer_auto_tls;
    LOCKSTEP_ASSIGN_OR_RETURN(certificates->peers_.tls, LoadFor(certificates->peers_.setting, tls));
    certificates->verifies_peer_san_ = !settings.peer_skip_client_san_verification;
  }
  LOCKSTEP_ASSIGN_OR_RETURN(certificates->outgoing_, OutgoingTls::Load(settings));
  certificates->clients_.is_from_file = !settings.cert_file.empty();
  certificates->peers_.is_from_file = !settings.peer_cert_file.empty();
  certificates->other_files_ = {{"trusted-ca-file", settings.trusted_ca_file},
                                {"peer-trusted-ca-file", settings.peer_trusted_ca_file},
                                {"peer-client-cert-file", settings.peer_client_cert_file}};
  std::erase_if(certificates->other_files_, [](const auto& file) { return file.second.empty(); });
  certificates->ReadExpiries();
  return certificates;
}

void Certificates::ReadExpiries() {
  for (const auto& [setting, path] : other_files_) {
    auto read = rpc::ReadCertificates(path);
    if (!read.ok()) {
      continue;  // the last valid file stays in use
    }
    if (!setting.ends_with("ca-file")) {
      read->resize(1);  // the others are its issuers
    }
    std::int64_t latest = 0;
    for (const rpc::SharedCertificate& certificate : *read) {
      std::tm time{};
      ASN1_TIME_to_tm(X509_get0_notAfter(certificate.get()), &time);
      latest = std::max<std::int64_t>(latest, timegm(&time));
    }
    const net::MutexLock lock(mutex_);
    expiries_[setting] = latest;
  }
}

std::map<std::string, std::int64_t> Certificates::SecondsUntilExpiry() const {
  std::map<std::string, std::int64_t> left;
  {
    const net::MutexLock lock(mutex_);
    left = expiries_;
  }
  for (const Port* const port : {&clients_, &peers_}) {
    if (port->tls != nullptr && port->is_from_file) {
      left[port->setting] = port->tls->expires().time_since_epoch().count();
    }
  }
  const std::time_t now = std::time(nullptr);
  for (auto& [setting, seconds] : left) {
    seconds -= now;
  }
  return left;
}

void Certificates::ConfigureTls(rpc::PortOptions* clients, rpc::PortOptions* peers) {
  ConfigurePort(clients_, clients);
  ConfigurePort(peers_, peers);
  peers->verifies_client_san = verifies_peer_san_;
}

void Certificates::ConfigurePort(Port& port, rpc::PortOptions* options) {
  if (port.tls == nullptr) {
    return;
  }
  options->start_tls = [tls = port.tls.get()](int connection) { return tls->Start(connection); };
  options->on_tls_error = [this, setting = port.setting](const std::string& peer,
                                                         const std::string& why) {
    log_->WriteLimited(LogLevel::kWarning, absl::StrCat("tls ", setting), kTlsWarningInterval,
                       "tls-refused", {Field("peer", peer), Field("reason", why)});
  };
}

void Certificates::Poll() {
  const auto now = std::chrono::steady_clock::now();
  if (now < next_reload_) {
    return;
  }
  next_reload_ = now + kReloadInterval;
  if (now >= next_read_) {
    next_read_ = now + kExpiryReadInterval;
    ReadExpiries();
  }
  for (Port* const port : {&clients_, &peers_}) {
    if (port->tls == nullptr) {
      continue;
    }
    const rpc::TlsReload reload = port->tls->Renew();
    for (const absl::Status& error : reload.errors) {
      log_->Write(LogLevel::kError, "certificate-refused",
                  {Field("setting", port->setting), Field("reason", std::string(error.message()))});
    }
    if (reload.is_renewed) {
      log_->Write(LogLevel::kInfo, "certificate-renewed", {Field("setting", port->setting)});
      port->warned_at = {};
    }
    const auto wall = std::chrono::system_clock::now();
    const auto left = port->tls->expires() - std::chrono::floor<std::chrono::seconds>(wall);
    if (left < kWarnBefore && wall - port->warned_at > kExpiryWarningInterval) {
      port->warned_at = wall;
      log_->Write(
          LogLevel::kWarning, "certificate-expires",
          {Field("setting", port->setting),
           Field("in_hours", std::chrono::duration_cast<std::chrono::hours>(left).count())});
    }
  }
}

}  // namespace lockstep::server
