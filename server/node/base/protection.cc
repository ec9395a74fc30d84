#include "server/node/base/protection.h"

#include <algorithm>
#include <string_view>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace lockstep::server {
namespace {

bool HasSource(kv::ClusterMode mode) {
  return mode == kv::ClusterMode::kSeeding || mode == kv::ClusterMode::kFollowing;
}

bool HasPeerUrl(const etcdserverpb::MemberListResponse& list, std::string_view scheme) {
  return std::ranges::any_of(list.members(), [scheme](const etcdserverpb::Member& member) {
    return std::ranges::any_of(
        member.peerurls(), [scheme](const std::string& url) { return url.starts_with(scheme); });
  });
}

}  // namespace

v1::ClientPort ClientPortOf(const Settings& settings) {
  const std::vector<Url>& urls = settings.client_urls;
  v1::ClientPort port;
  port.set_tls(settings.clients_use_tls() &&
               (urls.empty() || std::ranges::any_of(urls, &Url::is_encrypted)));
  port.set_plaintext(!port.tls() || !std::ranges::all_of(urls, &Url::is_encrypted));
  port.set_requires_certificates(port.tls() && !settings.auto_tls &&
                                 (settings.client_cert_auth || !settings.trusted_ca_file.empty()));
  port.set_may_be_unprotected(settings.standby_allow_unprotected);
  return port;
}

v1::ClientPort ClientPortOf(const v1::StatusResponse& status) {
  if (status.has_client_port()) {
    return status.client_port();
  }
  v1::ClientPort port;
  port.set_tls(status.client_tls());
  port.set_plaintext(!status.client_tls());
  for (const v1::SettingValue& setting : status.shared_settings()) {
    if (setting.name() == "client-cert-auth") {
      port.set_requires_certificates(port.tls() && setting.value() == "on");
    }
  }
  return port;
}

v1::Protection ProtectionOf(const v1::ClientPort& port) {
  v1::Protection protection;
  protection.set_tls(port.tls() && !port.plaintext());
  protection.set_client_certificates(protection.tls() && port.requires_certificates());
  return protection;
}

bool EncryptsPeers(const etcdserverpb::MemberListResponse& list) {
  return HasPeerUrl(list, "https://");
}

bool ExposesPeers(const etcdserverpb::MemberListResponse& list) {
  return list.members_size() > 1 && HasPeerUrl(list, "http://");
}

std::string LackingProtection(const v1::Protection& original, const v1::Protection& copy) {
  std::vector<const char*> lacking;
  if (original.tls() && !copy.tls()) {
    lacking.push_back("TLS");
  }
  if (original.client_certificates() && !copy.client_certificates()) {
    lacking.push_back("client certificates");
  }
  if (original.authentication() && !copy.authentication()) {
    lacking.push_back("authentication");
  }
  if (original.peer_tls() && !copy.peer_tls()) {
    lacking.push_back("TLS between members");
  }
  return absl::StrJoin(lacking, " and ");
}

v1::Protection RequiredProtection(const Settings& settings, const kv::StandbyState& state) {
  v1::StandbyLink link;
  link.ParseFromString(state.link);
  if (link.has_required() || !HasSource(state.mode)) {
    return link.required();
  }
  // Release 0.5 has recorded nothing. Until a leader has, the source counts as requiring all that it is offered.
  v1::Protection assumed;
  assumed.set_tls(!link.urls().empty() && link.urls(0).starts_with("https://"));
  assumed.set_client_certificates(assumed.tls() && !settings.standby_cert_file.empty());
  return assumed;
}

void InheritProtection(const Settings& settings, const kv::StandbyState& before,
                       kv::ClusterMode next_mode, v1::StandbyLink* next) {
  v1::StandbyLink last;
  last.ParseFromString(before.link);
  // An assumption is recorded only once the source can no longer be asked.
  if (const v1::Protection required = RequiredProtection(settings, before);
      required.tls() && (last.has_required() || !HasSource(next_mode))) {
    next->mutable_required()->MergeFrom(required);
  }
}

std::string WhyUnprotected(const Settings& settings, const kv::StandbyState& state) {
  const v1::Protection required = RequiredProtection(settings, state);
  const std::string lacking = LackingProtection(required, ProtectionOf(ClientPortOf(settings)));
  if (lacking.empty() || settings.standby_allow_unprotected) {
    return {};
  }
  return absl::StrCat("this member serves no keys: they come from a cluster that requires ",
                      lacking, ", but its client port does not. Restart it with ",
                      HowToProtect(required));
}

std::string HowToProtect(const v1::Protection& required) {
  return absl::StrCat(
      required.client_certificates() ? "cert-file, key-file and trusted-ca-file"
                                     : "cert-file and key-file",
      ", and no http:// listener; or with standby-allow-unprotected, if the data may be exposed");
}

}  // namespace lockstep::server
