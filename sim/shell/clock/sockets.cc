#include "sim/shell/clock/sockets.h"

#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/syscall.h>
#include <sys/un.h>

#include <algorithm>
#include <array>
#include <stdexcept>
#include <string>
#include <string_view>

#include "absl/strings/str_cat.h"
#include "sim/shell/clock/shared_clock.h"

namespace lockstep::sim {
namespace {

constexpr std::uint16_t kFirstChosenPort = 32'768;
constexpr std::uint16_t kLastChosenPort = 60'999;
constexpr Word kBacklogMax = 65'535;  // the kernel lowers it to its own limit
constexpr std::uint16_t kDnsPort = 53;
// Daemons that libc asks about users and hosts. It reads files if they are absent.
constexpr std::string_view kLookupServices[] = {"/var/run/nscd/",        "/run/systemd/userdb/",
                                                "/run/systemd/resolve/", "/run/systemd/machine/",
                                                "/run/avahi-daemon/",    "/var/lib/sss/pipes/"};

sockaddr* Generic(sockaddr_storage& address) { return reinterpret_cast<sockaddr*>(&address); }
bool IsInternet(const sockaddr_storage& address) {
  return address.ss_family == AF_INET || address.ss_family == AF_INET6;
}
// Both families have the port at the same offset.
std::uint16_t PortIn(const sockaddr_storage& address) {
  return IsInternet(address) ? ntohs(reinterpret_cast<const sockaddr_in&>(address).sin_port) : 0;
}
sockaddr_storage WithPort(sockaddr_storage address, std::uint16_t port) {
  reinterpret_cast<sockaddr_in&>(address).sin_port = htons(port);
  return address;
}

sockaddr_storage ReadAddress(const Tracee& tracee, Word address, Word length) {
  sockaddr_storage read{};
  tracee.ReadBytes(address, &read,
                   std::min<Word>(static_cast<socklen_t>(length), sizeof(read) - 1));
  return read;
}

sockaddr_storage NameBy(int (*get_name)(int, sockaddr*, socklen_t*), const Descriptor& socket) {
  sockaddr_storage address{};
  socklen_t length = sizeof(address);
  get_name(socket.get(), Generic(address), &length);
  return address;
}

template <class Value>
Value OptionOf(const Descriptor& socket, int option) {
  Value value{};
  socklen_t length = sizeof(value);
  getsockopt(socket.get(), SOL_SOCKET, option, &value, &length);
  return value;
}

std::string AddressText(sockaddr_storage address) {
  if (address.ss_family == AF_UNIX) {
    const char* const path = reinterpret_cast<const sockaddr_un&>(address).sun_path;
    return path[0] != '\0' ? std::string(path) : absl::StrCat("@", path + 1);
  }
  std::array<char, NI_MAXHOST> host{};
  getnameinfo(Generic(address), sizeof(address), host.data(), host.size(), nullptr, 0,
              NI_NUMERICHOST);
  return absl::StrCat("port ", PortIn(address), " of ", host.data());
}

bool IsOfThisMachine(const sockaddr_storage& address) {
  const Descriptor probe(socket(address.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  sockaddr_storage any_port = WithPort(address, 0);
  return !probe.is_open() || bind(probe.get(), Generic(any_port), sizeof(any_port)) == 0;
}

// A machine may lack this address, but no other one has it.
bool IsIpv6Loopback(const sockaddr_storage& address) {
  return address.ss_family == AF_INET6 &&
         IN6_IS_ADDR_LOOPBACK(&reinterpret_cast<const sockaddr_in6&>(address).sin6_addr);
}

// Nagle's algorithm and the pacing of other congestion controls wait in real time. Accepted sockets inherit both options.
void SendWithoutDelay(const Descriptor& socket) {
  constexpr int kYes = 1;
  constexpr std::string_view kUnpaced = "reno";
  setsockopt(socket.get(), IPPROTO_TCP, TCP_NODELAY, &kYes, sizeof(kYes));
  setsockopt(socket.get(), IPPROTO_TCP, TCP_CONGESTION, kUnpaced.data(), kUnpaced.size());
}

[[noreturn]] void RefuseOutside(const Tracee& tracee, const std::string& action) {
  throw std::runtime_error(absl::StrCat(
      tracee.Name(), " ", action,
      ", which is outside the command and runs in real time; let the command start what it needs, "
      "or use --clock real"));
}

bool IsTimeoutOption(const SystemCall& call) {
  return call.IntAt(1) == SOL_SOCKET &&
         (call.IntAt(2) == SO_RCVTIMEO || call.IntAt(2) == SO_SNDTIMEO);
}

}  // namespace

Sockets::Sockets(bool chooses_ports, std::function<bool(pid_t)> is_traced)
    : chooses_ports_(chooses_ports),
      is_traced_(std::move(is_traced)),
      echo_(socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0)),
      next_port_(kFirstChosenPort) {
  sockaddr_storage address{};
  reinterpret_cast<sockaddr_in&>(address) = {.sin_family = AF_INET,
                                             .sin_addr = {htonl(INADDR_LOOPBACK)}};
  CheckSystemCall(
      ChoosePort(echo_, address) || bind(echo_.get(), Generic(address), sizeof(address)) == 0,
      "cannot bind a loopback port");
  address = NameBy(getsockname, echo_);
  CheckSystemCall(connect(echo_.get(), Generic(address), sizeof(address)) == 0, "connect");
}

// All packets pass the queue of one processor, in order.
void Sockets::Flush() {
  char byte = 0;
  if (send(echo_.get(), &byte, 1, 0) == 1) {
    while (recv(echo_.get(), &byte, 1, 0) < 0 && errno == EINTR) {
    }
  }
}

Duration Sockets::TimeoutOf(ino_t inode, int option) const {
  const auto found = timeouts_.find({inode, option});
  return found != timeouts_.end() ? found->second : Duration();
}

bool Sockets::ChoosePort(const Descriptor& socket, sockaddr_storage address) {
  if (!chooses_ports_ || !IsInternet(address) || PortIn(address) != 0 ||
      PortIn(NameBy(getsockname, socket)) != 0) {
    return false;
  }
  for (int tries = kLastChosenPort - kFirstChosenPort; tries > 0; --tries) {
    address = WithPort(address, next_port_);
    next_port_ = next_port_ == kLastChosenPort ? kFirstChosenPort : next_port_ + 1;
    if (bind(socket.get(), Generic(address), sizeof(address)) == 0) {
      return true;
    }
    if (errno != EADDRINUSE) {
      break;
    }
  }
  return false;
}

Answer Sockets::SetOption(const Tracee& tracee, const SystemCall& call) {
  if (call.IntAt(1) == IPPROTO_TCP && (call.IntAt(2) == TCP_NODELAY || call.IntAt(2) == TCP_CORK)) {
    const bool delays = tracee.Read<int>(call[3]).value_or(0) != 0 ? call.IntAt(2) == TCP_CORK
                                                                   : call.IntAt(2) == TCP_NODELAY;
    return delays ? Answer(0) : std::nullopt;
  }
  const std::optional<Duration> timeout =
      IsTimeoutOption(call) ? ToDuration(tracee.Read<timeval>(call[3])) : std::nullopt;
  if (!timeout.has_value()) {
    return std::nullopt;
  }
  const struct stat file = tracee.StatusOf(call.IntAt(0));
  timeouts_[{file.st_ino, call.IntAt(2)}] = *timeout;
  return S_ISSOCK(file.st_mode) ? Answer(0) : std::nullopt;
}

Answer Sockets::Connect(const Tracee& tracee, const SystemCall& call, ino_t inode) {
  const sockaddr_storage peer = ReadAddress(tracee, call[1], call[2]);
  if (peer.ss_family == AF_UNIX) {
    const auto is_peer = [path = AddressText(peer)](std::string_view service) {
      return path.starts_with(service);
    };
    return std::ranges::any_of(kLookupServices, is_peer) ? Answer(-ENOENT) : std::nullopt;
  }
  if (!IsInternet(peer)) {
    return std::nullopt;
  }
  const Descriptor socket = tracee.Borrow(call.IntAt(0));
  if (OptionOf<int>(socket, SO_TYPE) == SOCK_STREAM) {
    if (!IsIpv6Loopback(peer) && !IsOfThisMachine(peer)) {
      RefuseOutside(tracee, "connects to " + AddressText(peer));
    }
    SendWithoutDelay(socket);
  } else if (PortIn(peer) == kDnsPort && !own_ports_.contains(kDnsPort)) {
    resolvers_.insert(inode);  // programs also connect only to learn their own address
  }
  ChoosePort(socket, NameBy(getsockname, socket));
  return std::nullopt;
}

Answer Sockets::Enter(const Tracee& tracee, const SystemCall& call, ino_t inode) {
  switch (call.number()) {
    case SYS_setsockopt:
      return SetOption(tracee, call);
    case SYS_getsockopt:
      if (const Duration timeout =
              IsTimeoutOption(call)
                  ? TimeoutOf(tracee.StatusOf(call.IntAt(0)).st_ino, call.IntAt(2))
                  : Duration();
          timeout != Duration() && tracee.Read<socklen_t>(call[4]) == sizeof(timeval)) {
        return tracee.Write(call[3], ToTimeval(timeout)) ? 0 : -EFAULT;
      }
      return std::nullopt;
    case SYS_bind: {
      const sockaddr_storage address = ReadAddress(tracee, call[1], call[2]);
      if (PortIn(address) == kDnsPort) {
        own_ports_.insert(kDnsPort);
      }
      return ChoosePort(tracee.Borrow(call.IntAt(0)), address) ? Answer(0) : std::nullopt;
    }
    case SYS_listen: {
      const Descriptor socket = tracee.Borrow(call.IntAt(0));
      SendWithoutDelay(socket);
      ChoosePort(socket, NameBy(getsockname, socket));
      // A connection that finds the backlog full is repeated in real time.
      tracee.SetRegisters(call.With(1, kBacklogMax).registers());
      return std::nullopt;
    }
    case SYS_connect:
      return Connect(tracee, call, inode);
    case SYS_write:
    case SYS_sendto:
    case SYS_sendmsg:
    case SYS_sendmmsg:
      if (resolvers_.contains(inode) ||
          (call.number() == SYS_sendto && call[4] != 0 && !own_ports_.contains(kDnsPort) &&
           PortIn(ReadAddress(tracee, call[4], call[5])) == kDnsPort)) {
        RefuseOutside(tracee, "looks up a name that /etc/hosts lacks, at a DNS server");
      }
      return std::nullopt;
    default:
      return std::nullopt;
  }
}

// A program may try a port before its own server listens there, so only a connection that succeeds is refused.
void Sockets::CheckPeer(const Tracee& tracee, const SystemCall& call) const {
  const Descriptor socket = tracee.Borrow(call.IntAt(0));
  const sockaddr_storage peer = NameBy(getpeername, socket);
  if (OptionOf<int>(socket, SO_TYPE) != SOCK_DGRAM &&
      (IsInternet(peer)
           ? !own_ports_.contains(PortIn(peer)) &&
                 PortIn(peer) != PortIn(NameBy(getsockname, socket))
           : peer.ss_family == AF_UNIX && !is_traced_(OptionOf<ucred>(socket, SO_PEERCRED).pid))) {
    RefuseOutside(tracee, "connects to " + AddressText(peer));
  }
}

void Sockets::Leave(const Tracee& tracee, const SystemCall& call, ino_t inode,
                    std::int64_t result) {
  if (call.number() == SYS_listen) {
    tracee.SetRegisters(call.Returning(result));
    own_ports_.insert(PortIn(NameBy(getsockname, tracee.Borrow(call.IntAt(0)))));
  } else if (call.number() == SYS_connect && (result == 0 || result == -EINPROGRESS)) {
    Flush();
    CheckPeer(tracee, call);
  } else if ((call.number() == SYS_accept || call.number() == SYS_accept4) && result >= 0) {
    for (const int option : {SO_RCVTIMEO, SO_SNDTIMEO}) {
      if (const Duration timeout = TimeoutOf(inode, option); timeout != Duration()) {
        timeouts_[{tracee.StatusOf(static_cast<int>(result)).st_ino, option}] = timeout;
      }
    }
  }
}

}  // namespace lockstep::sim
