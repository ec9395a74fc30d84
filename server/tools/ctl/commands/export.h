// `lockstepctl export`: all keys as lines of JSON, as they were at one moment.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_EXPORT_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_EXPORT_H_

#include <cstdint>
#include <string>

namespace lockstep::net {
class Client;
}

namespace lockstep::server::ctl {

struct Invocation;
struct Printed;

struct ExportCommand {
  std::string prefix;
  std::int64_t revision = 0;  // 0: the present one
};

// Writes to standard output while it reads, so that memory stays bounded.
Printed Run(const ExportCommand& command, const Invocation& invocation, net::Client& client);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_EXPORT_H_
