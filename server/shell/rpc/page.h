// A page is the complete response of a read-only HTTP endpoint, such as /metrics or /health.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_PAGE_H_
#define LOCKSTEP_SERVER_SHELL_RPC_PAGE_H_

#include <functional>
#include <optional>
#include <string>

namespace lockstep::server {

struct Page {
  std::string content_type;
  std::string text;
  int code = 200;  // the HTTP status
};

// Returns the page for `target`, a path with an optional query ("/livez?verbose"), or nullopt if there is none. Ignores
// unknown query parameters. Thread-safe.
using Pages = std::function<std::optional<Page>(const std::string& target)>;

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_RPC_PAGE_H_
