// Looks from outside whether a node's own ports answer: a node that hears its peers and leads, and
// that no client reaches, would keep its cluster from everybody.

#ifndef LOCKSTEP_SERVER_SHELL_OS_PORT_WATCH_H_
#define LOCKSTEP_SERVER_SHELL_OS_PORT_WATCH_H_

#include <functional>
#include <string>
#include <vector>

#include "core/types.h"
#include "server/node/base/address.h"
#include "server/node/runtime/periodic_task.h"

namespace lockstep::server {

// Whether the port at `address` lets go of who connects and says nothing, within `timeout`. Of an
// address that means all addresses, the loopback device's is asked.
bool Answers(const Address& address, Duration timeout);

class PortWatch {
 public:
  struct Port {
    std::string setting;  // for people: "listen-client"
    Address address;
  };

  // `answered`: it has before. One that never has may be well: a firewall can forbid a machine its
  // own addresses.
  using OnSilence = std::function<void(const Port&, bool answered)>;

  // Asks each port every `interval`. `on_silence` is called by the watch's thread when one has not
  // answered three times in a row, and again each third time for as long as that lasts.
  PortWatch(const std::vector<Port>& ports, Duration interval, OnSilence on_silence);

 private:
  struct Watched {
    explicit Watched(const Port& watched) : port(watched) {}

    const Port port;
    bool answered = false;
    int silent = 0;  // times in a row
  };

  void Look();

  const Duration interval_;
  const OnSilence on_silence_;
  std::vector<Watched> watched_;
  PeriodicTask thread_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_PORT_WATCH_H_
