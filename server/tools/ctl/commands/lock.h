// `lockstepctl lock` and `lockstepctl elect`: hold a lock or the leadership of an election for as long
// as this process or a program that it runs goes on.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_LOCK_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_LOCK_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/types.h"

namespace lockstep::net {
class Client;
}

namespace lockstep::server::ctl {

struct Invocation;
struct Printed;

struct HoldCommand {
  std::string name;
  std::optional<std::string> value;  // set: an election, and what others read of its leader
  std::int64_t time_to_live = 10;    // seconds: how long it is held by somebody who has vanished
  std::optional<Duration> wait;      // unset: for as long as it takes
  std::vector<std::string> program;  // empty: until a signal comes
};

// Returns once it is held no more.
Printed Run(const HoldCommand& command, const Invocation& invocation, net::Client& client);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_LOCK_H_
