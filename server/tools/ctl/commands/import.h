// `lockstepctl import FILE`: writes the keys that `lockstepctl export` has written as lines.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_IMPORT_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_IMPORT_H_

#include <string>

namespace lockstep::net {
class Client;
}

namespace lockstep::server::ctl {

struct Invocation;
struct Printed;

struct ImportCommand {
  std::string file;        // "-": standard input
  bool overwrite = false;  // keys that exist; else they stay as they are
};

// Writes while it reads: what comes before a bad line is done.
Printed Run(const ImportCommand& command, const Invocation& invocation, net::Client& client);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_IMPORT_H_
