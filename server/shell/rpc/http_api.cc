#include "server/shell/rpc/http_api.h"

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "net/transport.h"
#include "server/node/base/address.h"
#include "server/shell/rpc/encodings.h"

namespace lockstep::server {

void HttpRequest::TakeHeader(std::string_view name, std::string_view value) {
  constexpr std::string_view kPrefix = "grpc-metadata-";
  if (name.starts_with(kPrefix)) {
    name.remove_prefix(kPrefix.size());
    if (name == "hasleader" || name == net::kNoWaitHeader || name == "token" ||
        name == "authorization") {
      metadata.emplace(name, value);
    }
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
  return absl::c_any_of(cors_origins, [origin](const std::string& allowed) {
    return allowed == "*" || allowed == origin;
  });
}

bool HttpApi::AllowsCookie(std::string_view origin, std::string_view host,
                           bool is_encrypted) const {
  // Without TLS here, a proxy may have terminated it.
  return origin.empty() || origin == std::string("https://").append(host) ||
         (!is_encrypted && origin == std::string("http://").append(host)) ||
         absl::c_linear_search(cors_origins, origin);
}

bool HttpApi::AllowsHost(std::string_view host) const {
  const absl::StatusOr<Address> address = ParseAddress(host);
  const std::string name = address.ok() ? address->host : std::string(host);
  return allowed_hosts.empty() || absl::c_any_of(allowed_hosts, [&name](const std::string& each) {
           return each == "*" || absl::EqualsIgnoreCase(each, name);
         });
}

std::vector<std::pair<std::string, std::string>> HttpApi::Headers(int status, std::string_view type,
                                                                  std::string_view origin) const {
  std::vector<std::pair<std::string, std::string>> headers;
  if (Allows(origin)) {
    headers = {{"access-control-allow-origin", Allows("*") ? "*" : std::string(origin)},
               {"access-control-allow-methods", "POST, GET, OPTIONS, PUT, DELETE"},
               {"access-control-allow-headers", "accept, content-type, authorization"}};
  }
  if (type.starts_with("text/html")) {  // the document's own policy cannot forbid framing
    headers.emplace_back("content-security-policy", "frame-ancestors 'none'");
  }
  if (status == 401) {
    headers.emplace_back("www-authenticate", "Bearer");  // some libraries reject a 401 without it
  } else if (status == 405) {
    headers.emplace_back("allow", "GET, HEAD, OPTIONS");
  }
  return headers;
}

}  // namespace lockstep::server
