// Decides which web pages may use a port. A browser sends any page's requests to any address, so the server must refuse
// those of foreign pages before it executes them. Every HTTP request passes here, on every port. gRPC does not: a browser
// sends its content type only after a preflight request has succeeded.
//
// A page whose name was rebound to this machine's address (DNS rebinding) appears to be the port's own. So a page
// without TLS is the port's own only under a name that no stranger controls.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_ORIGIN_POLICY_H_
#define LOCKSTEP_SERVER_SHELL_RPC_ORIGIN_POLICY_H_

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace lockstep::server {

// A header that the request lacks is empty.
struct RequestSource {
  std::string origin;
  std::string host;
  std::string fetch_site;  // Sec-Fetch-Site, which browsers send only over TLS and to localhost
  std::string user_agent;
  bool is_encrypted = false;
  bool is_loopback = false;
};

struct HttpRefusal {
  int code = 0;  // the HTTP status
  std::string text;
};

// By default, allows only the port's own pages, and clients that are not browsers.
struct OriginPolicy {
  // The setting cors: further origins, or "*" for all.
  std::vector<std::string> origins = {};
  // The node's advertised host names, and those of --host-whitelist.
  std::vector<std::string> own_hosts = {};
  // --host-whitelist: the only hosts that requests without TLS may name, browser or not. Empty, or with "*": all.
  std::vector<std::string> only_hosts = {};

  // Returns nullopt if the request may be executed.
  std::optional<HttpRefusal> Check(const RequestSource& source) const;

  bool Lists(std::string_view origin) const;
  // Whether the page may authenticate with its user's cookie: it is of the request's host, or is listed by name. "*" does
  // not count, or any site could act as the user.
  bool AllowsCookie(const RequestSource& source) const;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_RPC_ORIGIN_POLICY_H_
