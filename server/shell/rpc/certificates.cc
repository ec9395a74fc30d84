#include "server/shell/rpc/certificates.h"

#include <ctime>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "net/tls.h"
#include "server/shell/rpc/remote_access.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

constexpr std::chrono::seconds kInspectionInterval(10);
constexpr std::int64_t kExpiryWarningIntervalSeconds = 86'400;
constexpr Duration kTlsWarningInterval = Seconds(10);

absl::StatusOr<std::unique_ptr<rpc::TlsServer>> LoadFor(const char* setting, const char* ca_setting,
                                                        const rpc::TlsServerSettings& settings) {
  absl::StatusOr<std::unique_ptr<rpc::TlsServer>> tls = rpc::TlsServer::Load(settings);
  if (!tls.ok()) {
    const bool is_of_ca = settings.client_ca_file != settings.cert_file &&
                          absl::StartsWith(tls.status().message(), settings.client_ca_file + ":");
    return absl::InvalidArgumentError(
        absl::StrCat(is_of_ca ? ca_setting : setting, ": ", tls.status().message()));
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

// Returns "" if the settings do not say which host peers dial.
std::string DialedPeerHost(const Settings& settings) {
  const std::string host = settings.advertised_peer_address().host;
  return host == "0.0.0.0" || host == "::" ? "" : host;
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
  std::unique_ptr<Certificates> certificates(new Certificates(settings, log));
  rpc::TlsServerSettings tls;
  if (settings.clients_use_tls()) {
    tls.policy = PolicyOf(settings, settings.client_certificates);
    tls.cert_file = settings.cert_file;
    tls.key_file = settings.key_file;
    tls.client_ca_file = settings.trusted_ca_file;
    tls.requires_client_cert = settings.client_cert_auth || !settings.trusted_ca_file.empty();
    tls.is_self_signed = settings.auto_tls;
    LOCKSTEP_ASSIGN_OR_RETURN(certificates->clients_.tls,
                              LoadFor(certificates->clients_.setting, "trusted-ca-file", tls));
  }
  if (settings.peers_use_tls()) {
    tls.policy = PolicyOf(settings, settings.peer_certificates);
    tls.cert_file = settings.peer_cert_file;
    tls.key_file = settings.peer_key_file;
    tls.client_ca_file = settings.peer_trusted_ca_file;
    tls.requires_client_cert = !settings.peer_auto_tls;
    tls.is_self_signed = settings.peer_auto_tls;
    LOCKSTEP_ASSIGN_OR_RETURN(certificates->peers_.tls,
                              LoadFor(certificates->peers_.setting, "peer-trusted-ca-file", tls));
    certificates->verifies_peer_san_ = !settings.peer_skip_client_san_verification;
  }
  LOCKSTEP_ASSIGN_OR_RETURN(certificates->outgoing_, OutgoingTls::Load(settings));
  LOCKSTEP_RETURN_IF_ERROR(LoadRemoteAccess(settings, {}, HasRemoteTlsSettings(settings)).status());
  if (!settings.standby_cert_file.empty()) {
    LOCKSTEP_ASSIGN_OR_RETURN(certificates->standby_, LoadRemoteTls(settings, /*uses_tls=*/true));
  }
  certificates->Inspect();
  return certificates;
}

absl::StatusOr<std::vector<std::string>> Certificates::Check(const Settings& settings) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::unique_ptr<Certificates> loaded, Load(settings, nullptr));
  std::vector<std::string> warnings;
  for (const v1::CertificateExpiry& file : loaded->Describe()) {
    if (!file.error().empty()) {
      warnings.push_back(absl::StrCat(file.setting(), ": ", file.error()));
    }
    if (file.renewal_due_in_seconds() < 0) {
      warnings.push_back(
          absl::StrCat(file.setting(), ": a certificate ",
                       file.expires_in_seconds() <= 0 ? "has expired" : "is overdue for renewal"));
    }
  }
  return warnings;
}

Certificates::FileStates Certificates::Inspect() {
  const std::int64_t now = std::time(nullptr);
  FileStates states;
  const auto add = [&](const char* setting, const char* ca_setting, const rpc::LoadedTls& loaded,
                       std::string rejection) {
    FileState& state = states[setting];
    state.expiry.Include(rpc::ChainExpiry(loaded.contents));
    state.refusal.Update(loaded.refusal);
    if (state.rejection.empty()) {
      state.rejection = std::move(rejection);
    }
    if (!loaded.contents.anchors.empty()) {
      states[ca_setting].expiry.Include(rpc::AnchorExpiry(loaded.contents, now));
    }
  };
  if (clients_.tls != nullptr && !settings_.auto_tls) {
    const rpc::LoadedTls server = clients_.tls->loaded();
    add(clients_.setting, "trusted-ca-file", server, rpc::WhyClientsReject(server.contents, now));
  }
  if (peers_.tls != nullptr && !settings_.peer_auto_tls) {
    const CertificateLimits& limits = settings_.peer_certificates;
    const rpc::LoadedTls server = peers_.tls->loaded();
    add(peers_.setting, "peer-trusted-ca-file", server,
        rpc::WhyPeersReject(server.contents, limits, rpc::TlsRole::kServer,
                            DialedPeerHost(settings_)));
    const rpc::LoadedTls client = outgoing_.peers->Reload();
    add(settings_.peer_client_cert_file.empty() ? peers_.setting : "peer-client-cert-file",
        "peer-trusted-ca-file", client,
        rpc::WhyPeersReject(client.contents, limits, rpc::TlsRole::kClient, ""));
  }
  if (standby_ != nullptr) {
    add("standby-cert-file", "standby-trusted-ca-file", standby_->Reload(), "");
  }
  const net::MutexLock lock(mutex_);
  states_ = states;
  return states;
}

std::vector<v1::CertificateExpiry> Certificates::Describe() const {
  const std::int64_t now = std::time(nullptr);
  std::vector<v1::CertificateExpiry> files;
  const net::MutexLock lock(mutex_);
  for (const auto& [setting, state] : states_) {
    v1::CertificateExpiry& file = files.emplace_back();
    file.set_setting(setting);
    file.set_expires_in_seconds(state.expiry.expires - now);
    file.set_renewal_due_in_seconds(state.expiry.renewal_due - now);
    file.set_error(state.refusal.ok()
                       ? state.rejection
                       : absl::StrCat("the next start will fail: ", state.refusal.message()));
  }
  return files;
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
  std::vector<const char*> renewed;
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
      renewed.push_back(port->setting);
    }
  }
  if (renewed.empty() && now < next_inspection_) {
    return;
  }
  next_inspection_ = now + kInspectionInterval;
  if (LogWarnings(Inspect())) {
    return;  // operators take certificate-renewed for success
  }
  for (const char* const setting : renewed) {
    log_->Write(LogLevel::kInfo, "certificate-renewed", {Field("setting", setting)});
  }
}

bool Certificates::LogWarnings(const FileStates& states) {
  const std::int64_t now = std::time(nullptr);
  bool is_rejected = false;
  for (const auto& [setting, state] : states) {
    Logged& logged = logged_[setting];
    const bool is_new =
        std::exchange(logged.renewal_due, state.expiry.renewal_due) != state.expiry.renewal_due;
    if ((is_new || logged.rejection != state.rejection) && !state.rejection.empty()) {
      is_rejected = true;
      log_->Write(LogLevel::kWarning, "certificate-invalid",
                  {Field("setting", setting), Field("reason", state.rejection)});
    }
    logged.rejection = state.rejection;
    if (state.expiry.renewal_due < now &&
        (is_new || now >= logged.expiry_warning_at + kExpiryWarningIntervalSeconds)) {
      logged.expiry_warning_at = now;
      log_->Write(
          LogLevel::kWarning, "certificate-expires",
          {Field("setting", setting), Field("in_hours", (state.expiry.expires - now) / 3600)});
    }
  }
  return is_rejected;
}

}  // namespace lockstep::server
