#include "server/node/base/address.h"

#include <arpa/inet.h>

#include <charconv>
#include <string>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"

namespace lockstep::server {
namespace {

absl::Status InvalidAddress(std::string_view text, const char* what) {
  return absl::InvalidArgumentError(
      absl::StrCat("'", std::string(text), "' is not an address: ", what));
}

// Only ASCII is allowed, as in /etc/hosts and DNS: internationalized names have an ASCII form (xn--...).
bool IsHostName(std::string_view host) {
  return absl::c_all_of(
      host, [](char c) { return absl::ascii_isalnum(c) || c == '.' || c == '-' || c == '_'; });
}

// Accepts an optional zone after %.
bool IsIpv6(std::string_view host) {
  const std::size_t zone = host.find('%');
  in6_addr parsed{};
  return inet_pton(AF_INET6, std::string(host.substr(0, zone)).c_str(), &parsed) == 1 &&
         (zone == std::string_view::npos ||
          (zone + 1 < host.size() && IsHostName(host.substr(zone + 1))));
}

}  // namespace

std::string Address::ToString() const {
  const bool brackets = host.find(':') != std::string::npos;
  return absl::StrCat(brackets ? "[" : "", host, brackets ? "]:" : ":", port);
}

absl::StatusOr<Address> ParseAddress(std::string_view text) {
  if (text.find("://") != std::string_view::npos) {
    return InvalidAddress(text, "expected HOST:PORT without a scheme such as http://");
  }
  const std::size_t colon = text.rfind(':');
  if (colon == std::string_view::npos) {
    return InvalidAddress(text, "expected HOST:PORT");
  }
  std::string_view host = text.substr(0, colon);
  const std::string_view port = text.substr(colon + 1);
  const bool brackets = host.size() >= 2 && host.front() == '[' && host.back() == ']';
  if (brackets) {
    host = host.substr(1, host.size() - 2);
  }
  if (host.empty()) {
    return InvalidAddress(text, "the host is empty");
  }
  if (!IsHostName(host) && !(brackets && IsIpv6(host))) {
    return InvalidAddress(text, IsIpv6(host) ? "an IPv6 host needs brackets, as in [::1]:7101"
                                             : "the host has an invalid character");
  }
  std::uint32_t number = 0;
  const auto [end, error] = std::from_chars(port.data(), port.data() + port.size(), number);
  if (error != std::errc() || end != port.data() + port.size() || number > 65535) {
    return InvalidAddress(text, "the port is not a number from 0 to 65535");
  }
  return Address{std::string(host), static_cast<std::uint16_t>(number)};
}

bool IsLoopback(const Address& address) {
  const std::string& host = address.host;
  return host == "localhost" || host == "::1" ||
         (host.starts_with("127.") && host.find_first_not_of("0123456789.") == std::string::npos);
}

}  // namespace lockstep::server
