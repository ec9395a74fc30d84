#include "sim/shell/clock/socket_address.h"

#include <netdb.h>
#include <netinet/in.h>
#include <sys/un.h>

#include <algorithm>
#include <array>

#include "absl/strings/str_cat.h"

namespace lockstep::sim {

SocketAddress SocketAddress::Loopback() {
  SocketAddress address;
  reinterpret_cast<sockaddr_in&>(address.storage_) = {.sin_family = AF_INET,
                                                      .sin_addr = {htonl(INADDR_LOOPBACK)}};
  return address;
}

SocketAddress SocketAddress::Read(const Tracee& tracee, Word address, Word length) {
  SocketAddress read;
  const Word size = std::min<Word>(static_cast<socklen_t>(length), sizeof(storage_) - 1);
  return address != 0 && tracee.ReadBytes(address, &read.storage_, size) ? read : SocketAddress();
}

SocketAddress SocketAddress::OwnOf(const Descriptor& socket) {
  SocketAddress own;
  socklen_t length = sizeof(storage_);
  return getsockname(socket.get(), own.generic(), &length) == 0 ? own : SocketAddress();
}

SocketAddress SocketAddress::PeerOf(const Descriptor& socket) {
  SocketAddress peer;
  socklen_t length = sizeof(storage_);
  return getpeername(socket.get(), peer.generic(), &length) == 0 ? peer : SocketAddress();
}

bool SocketAddress::is_ipv6_loopback() const {
  return family() == AF_INET6 &&
         IN6_IS_ADDR_LOOPBACK(&reinterpret_cast<const sockaddr_in6&>(storage_).sin6_addr);
}

// Both families have the port at the same offset.
std::uint16_t SocketAddress::port() const {
  return is_internet() ? ntohs(reinterpret_cast<const sockaddr_in&>(storage_).sin_port) : 0;
}

SocketAddress SocketAddress::WithPort(std::uint16_t port) const {
  SocketAddress changed = *this;
  reinterpret_cast<sockaddr_in&>(changed.storage_).sin_port = htons(port);
  return changed;
}

std::string SocketAddress::ToString() const {
  if (family() == AF_UNIX) {
    const char* const path = reinterpret_cast<const sockaddr_un&>(storage_).sun_path;
    return path[0] != '\0' ? std::string(path) : absl::StrCat("@", path + 1);
  }
  std::array<char, NI_MAXHOST> host{};
  const int error = getnameinfo(generic(), sizeof(storage_), host.data(), host.size(), nullptr, 0,
                                NI_NUMERICHOST);
  return absl::StrCat("port ", port(), " of ", error == 0 ? host.data() : "an unknown host");
}

bool SocketAddress::Bind(const Descriptor& socket) const {
  return bind(socket.get(), generic(), sizeof(storage_)) == 0;
}

bool SocketAddress::Connect(const Descriptor& socket) const {
  return connect(socket.get(), generic(), sizeof(storage_)) == 0;
}

}  // namespace lockstep::sim
