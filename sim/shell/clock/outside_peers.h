// Refuses sockets that lead out of the process tree, since their peers run in real time.

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_OUTSIDE_PEERS_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_OUTSIDE_PEERS_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "sim/shell/clock/socket_address.h"
#include "sim/shell/clock/thread_table.h"

namespace lockstep::sim {

class OutsidePeers {
 public:
  // REQUIRES: `threads` outlives this.
  OutsidePeers(const ThreadTable& threads, bool has_private_network)
      : threads_(threads), has_private_network_(has_private_network) {}

  // These two throw std::runtime_error if the thread has such a peer.
  Answer Enter(const TracedThread& thread);
  // REQUIRES: the packets of a connect() have arrived.
  void Leave(const TracedThread& thread, std::int64_t result);

  // Returns an address in the private network that has refused a connection and has never had a server, or "".
  std::string AbsentServer() const;

 private:
  void CheckDatagram(const Tracee& tracee, const SocketAddress& peer);
  void CheckConnection(const TracedThread& thread);

  const ThreadTable& threads_;
  const bool has_private_network_;
  std::set<std::uint16_t> listening_ports_;
  std::set<std::uint16_t> datagram_ports_;           // of this machine, without a socket outside
  std::map<ino_t, SocketAddress> datagram_peers_;    // by socket
  std::map<std::uint16_t, SocketAddress> refusing_;  // by port
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_OUTSIDE_PEERS_H_
