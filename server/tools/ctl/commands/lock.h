// `lockstepctl lock` and `elect`: hold a lock, or the leadership of an election, until a signal arrives or a given
// program exits.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_LOCK_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_LOCK_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/types.h"

namespace lockstep::server::ctl {

struct HoldOptions {
  std::string name;
  std::optional<std::string> value;  // set: an election, and what others read of its leader
  std::int64_t time_to_live = 10;    // seconds: how long it is held by somebody who has vanished
  std::optional<Duration> wait;      // unset: for as long as it takes
  std::vector<std::string> program;  // empty: until a signal comes
};

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_LOCK_H_
