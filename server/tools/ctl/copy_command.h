// `lockstepctl import --from`: takes over the keys of a running cluster, etcd's or Lockstep's, while its
// clients go on, until they can be switched.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_COPY_COMMAND_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_COPY_COMMAND_H_

#include <string>
#include <vector>

#include "net/tls.h"

namespace lockstep::net {
class Client;
}

namespace lockstep::server::ctl {

struct Invocation;
struct Printed;

struct CopyCommand {
  std::vector<std::string> endpoints;  // of the source, "host:port"
  net::TlsFiles tls;
  std::string user;
  std::string password;
  std::string prefix;
  bool overwrite = false;     // keys that the target has
  bool once = false;          // end as soon as all is there, instead of at a signal
  bool keep_history = false;  // do not advance the target's revision
};

Printed Run(const CopyCommand& command, const Invocation& invocation, net::Client& client);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_COPY_COMMAND_H_
