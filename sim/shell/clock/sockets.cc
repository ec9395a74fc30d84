#include "sim/shell/clock/sockets.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/syscall.h>

#include <string_view>

#include "sim/shell/clock/shared_clock.h"

namespace lockstep::sim {
namespace {

constexpr std::uint16_t kFirstChosenPort = 32'768;
constexpr std::uint16_t kLastChosenPort = 60'999;
constexpr Word kBacklogMax = 65'535;  // the kernel lowers it to its own limit

// Nagle's algorithm and the pacing of other congestion controls wait in real time. Accepted sockets inherit both options.
void SendWithoutDelay(const Descriptor& socket) {
  constexpr int kYes = 1;
  constexpr std::string_view kUnpaced = "reno";
  CheckSystemCall(
      SocketOption<int>(socket, SO_PROTOCOL) != IPPROTO_TCP ||
          !SocketAddress::OwnOf(socket).is_internet() ||
          (setsockopt(socket.get(), IPPROTO_TCP, TCP_NODELAY, &kYes, sizeof(kYes)) == 0 &&
           setsockopt(socket.get(), IPPROTO_TCP, TCP_CONGESTION, kUnpaced.data(),
                      kUnpaced.size()) == 0),
      "cannot make a socket send without delay");
}

bool IsTimeoutOption(const SystemCall& call) {
  return call.IntAt(1) == SOL_SOCKET &&
         (call.IntAt(2) == SO_RCVTIMEO || call.IntAt(2) == SO_SNDTIMEO);
}

}  // namespace

Sockets::Sockets(bool chooses_ports)
    : chooses_ports_(chooses_ports),
      echo_(socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0)),
      next_port_(kFirstChosenPort) {
  const SocketAddress loopback = SocketAddress::Loopback();
  CheckSystemCall(ChoosePort(echo_, loopback) || loopback.Bind(echo_),
                  "cannot bind a loopback port");
  CheckSystemCall(SocketAddress::OwnOf(echo_).Connect(echo_), "connect");
}

// All packets pass the queue of one processor, in order.
void Sockets::Flush() {
  char byte = 0;
  CheckSystemCall(send(echo_.get(), &byte, 1, 0) == 1 &&
                      TEMP_FAILURE_RETRY(recv(echo_.get(), &byte, 1, 0)) == 1,
                  "cannot send a packet over the loopback interface");
}

Duration Sockets::TimeoutOf(ino_t inode, int option) const {
  const auto found = timeouts_.find({inode, option});
  return found != timeouts_.end() ? found->second : Duration();
}

bool Sockets::ChoosePort(const Descriptor& socket, const SocketAddress& address) {
  if (!chooses_ports_ || !address.is_internet() || address.port() != 0 ||
      SocketAddress::OwnOf(socket).port() != 0) {
    return false;
  }
  for (int tries = kLastChosenPort - kFirstChosenPort; tries > 0; --tries) {
    const std::uint16_t port = next_port_;
    next_port_ = port == kLastChosenPort ? kFirstChosenPort : port + 1;
    if (address.WithPort(port).Bind(socket)) {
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

Answer Sockets::Enter(const Tracee& tracee, const SystemCall& call) {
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
    case SYS_bind:
      return ChoosePort(tracee.Borrow(call.IntAt(0)), SocketAddress::Read(tracee, call[1], call[2]))
                 ? Answer(0)
                 : std::nullopt;
    case SYS_listen:
      // A connection that finds the backlog full is repeated in real time.
      tracee.SetRegisters(call.With(1, kBacklogMax).registers());
      [[fallthrough]];
    case SYS_connect: {
      const Descriptor socket = tracee.Borrow(call.IntAt(0));
      SendWithoutDelay(socket);
      ChoosePort(socket, SocketAddress::OwnOf(socket));
      return std::nullopt;
    }
    default:
      return std::nullopt;
  }
}

void Sockets::Leave(const Tracee& tracee, const SystemCall& call, ino_t inode,
                    std::int64_t result) {
  if (call.number() == SYS_listen) {
    tracee.SetRegisters(call.Returning(result));
  } else if (call.number() == SYS_connect && (result == 0 || result == -EINPROGRESS)) {
    Flush();
  } else if ((call.number() == SYS_accept || call.number() == SYS_accept4) && result >= 0) {
    for (const int option : {SO_RCVTIMEO, SO_SNDTIMEO}) {
      if (const Duration timeout = TimeoutOf(inode, option); timeout != Duration()) {
        timeouts_[{tracee.StatusOf(static_cast<int>(result)).st_ino, option}] = timeout;
      }
    }
  }
}

}  // namespace lockstep::sim
