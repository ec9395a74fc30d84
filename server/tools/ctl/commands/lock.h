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
  std::optional<std::string> value;  // set for an election: the value that identifies the leader
  std::int64_t time_to_live = 10;    // the lease's TTL in seconds
  std::optional<Duration> wait;      // unset: unlimited
  std::vector<std::string> program;  // empty: hold until a signal arrives
};

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_LOCK_H_
