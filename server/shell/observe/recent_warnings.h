// Keeps the log's latest warnings and errors for `lockstepctl bundle`, which operators give to other people.

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_RECENT_WARNINGS_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_RECENT_WARNINGS_H_

#include <string>
#include <string_view>
#include <vector>

#include "server/node/base/event_log.h"

namespace lockstep::server {

// Keeps numbers, and the texts that are known to name no key, user, client or secret. Other texts become "(redacted)".
std::vector<Field> RedactFields(std::string_view event, std::vector<Field> fields);

// Has a limit for each event, so that a frequent symptom does not displace its cause. Not thread-safe.
class RecentWarnings {
 public:
  void Add(std::string_view event, std::string_view line);

  // Returns the lines, oldest first.
  std::string Text() const;

 private:
  struct Line {
    std::string event;
    std::string text;
  };

  std::vector<Line> lines_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_RECENT_WARNINGS_H_
