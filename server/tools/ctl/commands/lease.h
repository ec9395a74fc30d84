// `lockstepctl lease`: grants leases, shows them, keeps them alive and ends them.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_LEASE_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_LEASE_H_

#include <cstdint>
#include <vector>

namespace lockstep::net {
class Client;
}

namespace lockstep::server::ctl {

struct Invocation;
struct Printed;

struct LeaseGrantCommand {
  std::int64_t time_to_live = 0;  // seconds
  std::int64_t lease = 0;         // 0: the cluster chooses
};
struct LeaseRevokeCommand {
  std::vector<std::int64_t> leases;
};
struct LeaseListCommand {};
struct LeaseShowCommand {
  std::int64_t lease = 0;
};
struct LeaseKeepAliveCommand {
  std::int64_t lease = 0;
  bool once = false;
};

Printed Run(const LeaseGrantCommand& command, const Invocation& invocation, net::Client& client);
Printed Run(const LeaseRevokeCommand& command, const Invocation& invocation, net::Client& client);
Printed Run(const LeaseListCommand& command, const Invocation& invocation, net::Client& client);
Printed Run(const LeaseShowCommand& command, const Invocation& invocation, net::Client& client);
// Returns when the lease has ended, unless it is renewed only once.
Printed Run(const LeaseKeepAliveCommand& command, const Invocation& invocation,
            net::Client& client);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_LEASE_H_
