#include "server/shell/rpc/san_verifier.h"

#include <netdb.h>
#include <netinet/in.h>
#include <openssl/x509v3.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <memory>
#include <thread>

#include "absl/strings/match.h"
#include "server/shell/rpc/chain_verifier.h"

namespace lockstep::server::rpc {
namespace {

constexpr std::size_t kLookupsMax = 256;
constexpr std::chrono::seconds kMatchLifetime(30);
// Short, because a new member's DNS record may appear after its first connection.
constexpr std::chrono::seconds kMismatchLifetime(1);

// In network order: 4 bytes for IPv4, also if it is mapped to IPv6, else 16.
std::string IpBytes(const sockaddr* address) {
  if (address->sa_family == AF_INET) {
    return {reinterpret_cast<const char*>(&reinterpret_cast<const sockaddr_in*>(address)->sin_addr),
            4};
  }
  const in6_addr& ip = reinterpret_cast<const sockaddr_in6*>(address)->sin6_addr;
  return std::string(reinterpret_cast<const char*>(&ip), 16)
      .substr(IN6_IS_ADDR_V4MAPPED(&ip) ? 12 : 0);
}

bool ResolvesTo(const std::string& name, const std::string& ip) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (name.starts_with("*.") || name.find('\0') != std::string::npos ||
      getaddrinfo(name.c_str(), nullptr, &hints, &found) != 0) {
    return false;
  }
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> owner(found, &freeaddrinfo);
  for (const addrinfo* one = found; one != nullptr; one = one->ai_next) {
    if (IpBytes(one->ai_addr) == ip) {
      return true;
    }
  }
  return false;
}

bool ReverseLookupMatches(const sockaddr_storage& source, const std::vector<std::string>& names) {
  std::array<char, NI_MAXHOST> host{};
  return getnameinfo(reinterpret_cast<const sockaddr*>(&source), sizeof(source), host.data(),
                     NI_MAXHOST, nullptr, 0, NI_NAMEREQD) == 0 &&
         std::any_of(names.begin(), names.end(), [&](const std::string& name) {
           return name.starts_with("*.") ? absl::EndsWithIgnoreCase(host.data(), name.substr(1))
                                         : absl::EqualsIgnoreCase(host.data(), name);
         });
}

// Blocks. The reverse lookup comes first: with a member in /etc/hosts, it needs no name server.
bool MatchesInDns(const sockaddr_storage& source, const std::vector<std::string>& names) {
  const std::string ip = IpBytes(reinterpret_cast<const sockaddr*>(&source));
  return ReverseLookupMatches(source, names) ||
         std::any_of(names.begin(), names.end(),
                     [&](const std::string& name) { return ResolvesTo(name, ip); });
}

}  // namespace

SanVerifier::Verdict SanVerifier::Verify(const Socket& socket) {
  sockaddr_storage source{};
  socklen_t length = sizeof(source);
  auto* const address = reinterpret_cast<sockaddr*>(&source);
  if (socket.peer_certificate() == nullptr ||
      getpeername(socket.descriptor(), address, &length) != 0) {
    return Verdict::kMismatch;
  }
  const AltNames names = AltNamesOf(socket.peer_certificate());
  const std::string ip = IpBytes(address);
  if (std::find(names.ips.begin(), names.ips.end(), ip) != names.ips.end()) {
    return Verdict::kMatch;
  }
  if (names.dns.empty()) {
    return names.ips.empty() ? Verdict::kMatch : Verdict::kMismatch;
  }
  ExpireLookups();
  const auto found = lookups_.find({ip, names.dns});
  if (found != lookups_.end() && found->second.expires) {
    return found->second.matches.get() ? Verdict::kMatch : Verdict::kMismatch;
  }
  if (found == lookups_.end() && lookups_.size() < kLookupsMax) {
    std::packaged_task<bool()> lookup(
        [source, dns = names.dns] { return MatchesInDns(source, dns); });
    lookups_[{ip, names.dns}].matches = lookup.get_future();
    // The resolver cannot be interrupted, and must not delay a shutdown.
    std::thread(std::move(lookup)).detach();
  }
  return Verdict::kPending;
}

void SanVerifier::ExpireLookups() {
  const auto now = std::chrono::steady_clock::now();
  for (auto& [key, lookup] : lookups_) {
    if (!lookup.expires &&
        lookup.matches.wait_for(std::chrono::seconds(0)) == std::future_status::ready) {
      lookup.expires = now + (lookup.matches.get() ? kMatchLifetime : kMismatchLifetime);
    }
  }
  std::erase_if(lookups_,
                [now](const auto& each) { return each.second.expires.value_or(now) < now; });
}

}  // namespace lockstep::server::rpc
