// Probes a node's own ports. A leader that reaches its peers but not its clients would make the whole cluster
// unavailable.

#ifndef LOCKSTEP_SERVER_SHELL_OS_PORT_WATCH_H_
#define LOCKSTEP_SERVER_SHELL_OS_PORT_WATCH_H_

#include <functional>
#include <string>
#include <vector>

#include "core/types.h"
#include "server/node/base/address.h"
#include "server/node/runtime/tasks.h"

namespace lockstep::server {

// Connects to `address`, half-closes, and returns whether the server reacts within `timeout`. Probes a wildcard address
// through the loopback interface.
bool ProbePort(const Address& address, Duration timeout);

class PortWatch {
 public:
  struct Port {
    std::string setting;  // for the log: "listen-client"
    Address address;
  };

  // `has_responded` is whether any earlier probe succeeded. If none did, the port may be healthy: a firewall can block
  // a machine's own addresses.
  using OnUnresponsive = std::function<void(const Port&, bool has_responded)>;

  // Probes each port every `interval` on a background thread, which calls `on_unresponsive` after every third
  // consecutive failure.
  PortWatch(const std::vector<Port>& ports, Duration interval, OnUnresponsive on_unresponsive);

 private:
  struct Watched {
    explicit Watched(const Port& watched) : port(watched) {}

    const Port port;
    bool has_responded = false;
    int failures = 0;  // consecutive
  };

  void ProbeAll();

  const Duration interval_;
  const OnUnresponsive on_unresponsive_;
  std::vector<Watched> watched_;
  PeriodicTask thread_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_PORT_WATCH_H_
