// Addresses and options of sockets, of any family.

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_SOCKET_ADDRESS_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_SOCKET_ADDRESS_H_

#include <sys/socket.h>

#include <cstdint>
#include <string>

#include "sim/shell/clock/tracee.h"
#include "sim/shell/os/descriptor.h"

namespace lockstep::sim {

// The family of one that could not be read is AF_UNSPEC.
class SocketAddress {
 public:
  static SocketAddress Loopback();
  static SocketAddress Read(const Tracee& tracee, Word address, Word length);
  static SocketAddress OwnOf(const Descriptor& socket);
  static SocketAddress PeerOf(const Descriptor& socket);

  int family() const { return storage_.ss_family; }
  bool is_internet() const { return family() == AF_INET || family() == AF_INET6; }
  bool is_ipv6_loopback() const;
  // 0 if it has none.
  std::uint16_t port() const;
  SocketAddress WithPort(std::uint16_t port) const;
  // A path, or such as "port 80 of 192.0.2.1".
  std::string ToString() const;

  // These set errno.
  bool Bind(const Descriptor& socket) const;
  bool Connect(const Descriptor& socket) const;

 private:
  sockaddr* generic() { return reinterpret_cast<sockaddr*>(&storage_); }
  const sockaddr* generic() const { return reinterpret_cast<const sockaddr*>(&storage_); }

  sockaddr_storage storage_{};
};

// Returns zero if the socket lacks the option.
template <class Value>
Value SocketOption(const Descriptor& socket, int option) {
  Value value{};
  socklen_t length = sizeof(value);
  return getsockopt(socket.get(), SOL_SOCKET, option, &value, &length) == 0 ? value : Value{};
}

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_SOCKET_ADDRESS_H_
