#include "server/shell/rpc/http_api.h"

#include "net/transport.h"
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

std::vector<std::pair<std::string, std::string>> HttpApi::Headers(int status, std::string_view type,
                                                                  std::string_view origin) const {
  std::vector<std::pair<std::string, std::string>> headers;
  if (origin_policy.Lists(origin)) {
    headers = {
        {"access-control-allow-origin", origin_policy.Lists("*") ? "*" : std::string(origin)},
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
