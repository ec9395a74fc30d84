// Keeps the sockets of traced processes independent of real time.

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_SOCKETS_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_SOCKETS_H_

#include <sys/socket.h>

#include <cstdint>
#include <map>
#include <optional>
#include <utility>

#include "core/types.h"
#include "sim/shell/clock/socket_address.h"
#include "sim/shell/clock/tracee.h"
#include "sim/shell/os/descriptor.h"

namespace lockstep::sim {

class Sockets {
 public:
  // With `chooses_ports`, sockets get consecutive ports instead of random ones. Throws std::system_error.
  explicit Sockets(bool chooses_ports);

  Answer Enter(const Tracee& tracee, const SystemCall& call);
  // `inode` is that of the socket which the call reads or writes, or 0.
  void Leave(const Tracee& tracee, const SystemCall& call, ino_t inode, std::int64_t result);

  // Returns the socket's SO_RCVTIMEO or SO_SNDTIMEO, or 0.
  Duration TimeoutOf(ino_t inode, int option) const;

  // Returns once the kernel has delivered the packets that were sent before. It may leave that to a thread of its own.
  void Flush();

 private:
  Answer SetOption(const Tracee& tracee, const SystemCall& call);
  // Binds the socket if it has no port yet. Returns whether it did.
  bool ChoosePort(const Descriptor& socket, const SocketAddress& address);

  const bool chooses_ports_;
  Descriptor echo_;  // is connected to itself
  std::uint16_t next_port_;
  std::map<std::pair<ino_t, int>, Duration> timeouts_;  // by socket and option
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_SOCKETS_H_
