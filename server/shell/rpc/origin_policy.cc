#include "server/shell/rpc/origin_policy.h"

#include <arpa/inet.h>
#include <netinet/in.h>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/node/base/address.h"

namespace lockstep::server {
namespace {

constexpr std::string_view kPlainScheme = "http://";

// `authority` is HOST or HOST:PORT.
std::string HostOfAuthority(const std::string& authority) {
  const absl::StatusOr<Address> address = ParseAddress(authority);
  return address.ok() ? address->host : authority;
}

bool ListsHost(const std::vector<std::string>& hosts, const std::string& host) {
  return absl::c_any_of(hosts, [&host](const std::string& each) {
    return each == "*" || absl::EqualsIgnoreCase(each, host);
  });
}

// Nobody can register an IP address, a name without a dot, or one below localhost.
bool IsOwnHost(const OriginPolicy& policy, const std::string& authority) {
  const std::string host = HostOfAuthority(authority);
  in_addr ipv4{};
  return !absl::StrContains(host, '.') || inet_pton(AF_INET, host.c_str(), &ipv4) == 1 ||
         absl::EndsWithIgnoreCase(host, ".localhost") || ListsHost(policy.own_hosts, host);
}

// Without TLS here, a proxy may have terminated it.
bool OriginMatchesHost(const RequestSource& source) {
  return source.origin == "https://" + source.host ||
         (!source.is_encrypted && source.origin == "http://" + source.host);
}

bool IsOwnPage(const OriginPolicy& policy, const RequestSource& source) {
  // A proxy may have replaced the host. The browser still knows whether it was the page's.
  return (OriginMatchesHost(source) || source.fetch_site == "same-origin") &&
         (source.origin.starts_with("https://") ||
          (source.origin.starts_with(kPlainScheme) &&
           IsOwnHost(policy, source.origin.substr(kPlainScheme.size()))));
}

HttpRefusal RefuseOrigin(int code, const std::string& origin) {
  return {code, absl::StrCat("web pages of ", origin,
                             " may not use this port: add that origin to the setting cors\n")};
}

}  // namespace

std::optional<HttpRefusal> OriginPolicy::Check(const RequestSource& source) const {
  if (!source.is_encrypted && !only_hosts.empty() &&
      !ListsHost(only_hosts, HostOfAuthority(source.host))) {
    return HttpRefusal{421, "this Host is not allowed: use TLS, or see --host-whitelist\n"};
  }
  if (!source.origin.empty()) {
    return Lists(source.origin) || IsOwnPage(*this, source)
               ? std::nullopt
               : std::optional(RefuseOrigin(403, source.origin));
  }
  // A page reads from its own host without an Origin. That reaches no keys, so other addresses stay open under any name.
  // Programs may name any host, as they do behind a proxy or a tunnel.
  const bool may_be_rebound =
      source.is_loopback && !source.is_encrypted && source.fetch_site.empty() &&
      source.user_agent.starts_with("Mozilla/") && !IsOwnHost(*this, source.host);
  const std::string origin = may_be_rebound ? "http://" + source.host : "";
  return !may_be_rebound || Lists(origin) ? std::nullopt : std::optional(RefuseOrigin(421, origin));
}

bool OriginPolicy::Lists(std::string_view origin) const {
  return absl::c_any_of(
      origins, [origin](const std::string& each) { return each == "*" || each == origin; });
}

bool OriginPolicy::AllowsCookie(const RequestSource& source) const {
  return source.origin.empty() || OriginMatchesHost(source) ||
         absl::c_linear_search(origins, source.origin);
}

}  // namespace lockstep::server
