// `lockstepctl watch`: tells what changes, or runs a program for each change.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_WATCH_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_WATCH_H_

#include <cstdint>
#include <string>
#include <vector>

#include "core/kv/types.h"

namespace lockstep::net {
class Client;
}

namespace lockstep::server::ctl {

struct Invocation;
struct Printed;

struct WatchCommand {
  std::vector<kv::KeyRange> keys;
  std::int64_t revision = 0;  // the first one that is wanted; 0: what comes from now on
  bool with_previous = false;
  std::vector<std::string> program;  // empty: print the events
};

// Returns only when there is nothing more to tell.
Printed Run(const WatchCommand& command, const Invocation& invocation, net::Client& client);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_WATCH_H_
