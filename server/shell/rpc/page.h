// A page for a browser or a monitor, whoever serves it.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_PAGE_H_
#define LOCKSTEP_SERVER_SHELL_RPC_PAGE_H_

#include <functional>
#include <optional>
#include <string>

namespace lockstep::server {

struct Page {
  std::string content_type;
  std::string text;
  int code = 200;  // HTTP's
};

// The page at `target`, or nullopt if there is none: a path, and perhaps a question mark with options after
// it ("/livez?verbose"). Pages pass over options that they do not know. Thread-safe.
using Pages = std::function<std::optional<Page>(const std::string& target)>;

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_RPC_PAGE_H_
