#include "server/node/base/address_matcher.h"

#include <algorithm>

#include "absl/status/statusor.h"
#include "absl/strings/match.h"
#include "absl/strings/strip.h"
#include "server/node/base/settings.h"

namespace lockstep::server {
namespace {

bool IsIpv4Literal(const std::string& host) {
  return host.find_first_not_of("0123456789.") == std::string::npos;
}

// Whether `host` may be the IP address of `other`, or `other` without its search domain.
bool MayStandFor(const std::string& host, const std::string& other) {
  return IsIpv4Literal(host) || absl::StrContains(host, ':') ||
         absl::StartsWithIgnoreCase(other + ".", host + ".");
}

}  // namespace

bool AddressMatcher::IsSame(const std::string& one, const std::string& other) {
  const absl::StatusOr<Address> first = ParseAddress(one);
  const absl::StatusOr<Address> second = ParseAddress(other);
  if (!first.ok() || !second.ok() || !IsDialable(*first) || !IsDialable(*second)) {
    return one == other;
  }
  return (MayStandFor(first->host, second->host) || MayStandFor(second->host, first->host)) &&
         ResolveAlike(*first, *second);
}

bool AddressMatcher::ResolveAlike(const Address& one, const Address& other) {
  if (one.port != other.port) {
    return false;
  }
  if (absl::EqualsIgnoreCase(absl::StripSuffix(one.host, "."),
                             absl::StripSuffix(other.host, "."))) {
    return true;
  }
  const std::vector<std::string>& ones = Resolve(one.host);
  return std::ranges::find_first_of(ones, Resolve(other.host)) != ones.end();
}

const std::vector<std::string>& AddressMatcher::Resolve(const std::string& host) {
  const auto [entry, is_new] = resolved_.try_emplace(host);
  if (is_new && IsIpv4Literal(host)) {
    entry->second = {host};
  } else if (is_new) {
    const Instant deadline = environment_.Now() + time_left_;
    const absl::StatusOr<std::vector<std::string>> found = environment_.ResolveHost(host, deadline);
    time_left_ = deadline - environment_.Now();
    status_.Update(found.status());
    entry->second = found.value_or(std::vector<std::string>());
  }
  return entry->second;
}

}  // namespace lockstep::server
