#include "server/shell/rpc/http_api.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "server/node/base/address.h"
#include "server/shell/rpc/encodings.h"

namespace lockstep::server {

void HttpRequest::TakeHeader(std::string_view name, std::string_view value) {
  constexpr std::string_view kPrefix = "grpc-metadata-";
  if (name.starts_with(kPrefix)) {
    metadata.emplace(name.substr(kPrefix.size()), value);
  } else if (name == "authorization") {
    metadata.emplace(name, value);
  } else if (name == "grpc-timeout") {
    timeout = rpc::ParseTimeout(value);
    if (!timeout) {
      received = absl::InvalidArgumentError("Grpc-Timeout is not a duration such as 5S");
    }
  }
}

bool HttpApi::Allows(std::string_view origin) const {
  return std::any_of(
      cors_origins.begin(), cors_origins.end(),
      [origin](const std::string& allowed) { return allowed == "*" || allowed == origin; });
}

bool HttpApi::AllowsHost(std::string_view host) const {
  const absl::StatusOr<Address> address = ParseAddress(host);
  const std::string name = address.ok() ? address->host : std::string(host);
  return allowed_hosts.empty() ||
         std::any_of(allowed_hosts.begin(), allowed_hosts.end(), [&name](const std::string& each) {
           return each == "*" || absl::EqualsIgnoreCase(each, name);
         });
}

std::vector<std::pair<std::string, std::string>> HttpApi::CorsHeaders(
    std::string_view origin) const {
  if (!Allows(origin)) {
    return {};
  }
  return {{"access-control-allow-origin", Allows("*") ? "*" : std::string(origin)},
          {"access-control-allow-methods", "POST, GET, OPTIONS, PUT, DELETE"},
          {"access-control-allow-headers", "accept, content-type, authorization"}};
}

}  // namespace lockstep::server
