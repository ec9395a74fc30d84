#include "sim/shell/clock/outside_peers.h"

#include <sys/syscall.h>

#include <algorithm>
#include <stdexcept>
#include <string_view>

#include "absl/strings/str_cat.h"

namespace lockstep::sim {
namespace {

constexpr std::uint16_t kDnsPort = 53;
// Daemons that libc asks about users and hosts. It reads files if they are absent.
constexpr std::string_view kLookupServices[] = {"/var/run/nscd/",        "/run/systemd/userdb/",
                                                "/run/systemd/resolve/", "/run/systemd/machine/",
                                                "/run/avahi-daemon/",    "/var/lib/sss/pipes/"};

bool IsLookupService(const SocketAddress& address) {
  return address.family() == AF_UNIX &&
         std::ranges::any_of(kLookupServices, [path = address.ToString()](std::string_view each) {
           return path.starts_with(each);
         });
}

// Whether a socket for datagrams can take this address, or the machine lacks its family.
bool IsVacant(const SocketAddress& address) {
  const Descriptor probe(socket(address.family(), SOCK_DGRAM | SOCK_CLOEXEC, 0));
  return !probe.is_open() || address.Bind(probe);
}

// A machine may lack IPv6's loopback address, but no other one has it.
bool IsOfThisMachine(const SocketAddress& address) {
  return address.is_ipv6_loopback() || IsVacant(address.WithPort(0));
}

// The address that a call names as its peer.
SocketAddress DestinationOf(const Tracee& tracee, const SystemCall& call) {
  switch (call.number()) {
    case SYS_connect:
      return SocketAddress::Read(tracee, call[1], call[2]);
    case SYS_sendto:
      return SocketAddress::Read(tracee, call[4], call[5]);
    case SYS_sendmsg:
    case SYS_sendmmsg: {
      const msghdr message = tracee.Read<msghdr>(call[1]).value_or(msghdr{});
      return SocketAddress::Read(tracee, reinterpret_cast<Word>(message.msg_name),
                                 message.msg_namelen);
    }
    default:
      return {};
  }
}

[[noreturn]] void RefuseOutside(const Tracee& tracee, const std::string& action) {
  throw std::runtime_error(absl::StrCat(
      tracee.Name(), " ", action,
      ", which is outside the command and runs in real time; let the command start what it needs, "
      "or use --clock real"));
}

}  // namespace

void OutsidePeers::CheckDatagram(const Tracee& tracee, const SocketAddress& peer) {
  const bool is_own = datagram_ports_.contains(peer.port());
  if (peer.port() == kDnsPort && !is_own) {
    RefuseOutside(tracee, "looks up a name that /etc/hosts lacks, at a DNS server");
  }
  if (!IsOfThisMachine(peer) ||
      !(is_own || has_private_network_ || IsVacant(peer) || errno == EADDRNOTAVAIL)) {
    RefuseOutside(tracee, "sends a datagram to " + peer.ToString());
  }
  datagram_ports_.insert(peer.port());
}

Answer OutsidePeers::Enter(const TracedThread& thread) {
  const Tracee& tracee = thread.tracee;
  if (thread.socket == 0 || !thread.traits.writes) {
    return std::nullopt;
  }
  const SocketAddress peer = DestinationOf(tracee, thread.call);
  if (thread.call.number() != SYS_connect) {
    if (peer.is_internet()) {
      CheckDatagram(tracee, peer);
    } else if (const auto connected = datagram_peers_.extract(thread.socket)) {
      CheckDatagram(tracee, connected.mapped());
    }
  } else if (!peer.is_internet()) {
    return IsLookupService(peer) ? Answer(-ENOENT) : std::nullopt;
  } else if (SocketOption<int>(tracee.Borrow(thread.call.IntAt(0)), SO_TYPE) != SOCK_STREAM) {
    datagram_peers_[thread.socket] = peer;  // programs also connect only to learn their own address
  } else if (!IsOfThisMachine(peer)) {
    RefuseOutside(tracee, "connects to " + peer.ToString());
  }
  return std::nullopt;
}

// A program may try a port before its own server listens there, so only a connection that succeeds is refused.
void OutsidePeers::CheckConnection(const TracedThread& thread) {
  const Descriptor socket = thread.tracee.Borrow(thread.call.IntAt(0));
  if (SocketOption<int>(socket, SO_TYPE) == SOCK_DGRAM) {
    return;
  }
  const SocketAddress peer = SocketAddress::PeerOf(socket);
  if (peer.is_internet()
          ? !listening_ports_.contains(peer.port()) &&
                peer.port() != SocketAddress::OwnOf(socket).port()
          : peer.family() == AF_UNIX &&
                !threads_.HasHadProcess(SocketOption<ucred>(socket, SO_PEERCRED).pid)) {
    RefuseOutside(thread.tracee, "connects to " + peer.ToString());
  }
  if (const SocketAddress wanted = DestinationOf(thread.tracee, thread.call);
      has_private_network_ && wanted.is_internet() && !peer.is_internet()) {
    refusing_.emplace(wanted.port(), wanted);
  }
}

void OutsidePeers::Leave(const TracedThread& thread, std::int64_t result) {
  const long number = thread.call.number();
  if (number == SYS_connect) {
    CheckConnection(thread);
  }
  // A socket may get its port from any of these.
  if (result >= 0 &&
      (number == SYS_listen || number == SYS_bind ||
       (thread.socket != 0 && DestinationOf(thread.tracee, thread.call).is_internet()))) {
    const Descriptor socket = thread.tracee.Borrow(thread.call.IntAt(0));
    if (number == SYS_listen) {
      listening_ports_.insert(SocketAddress::OwnOf(socket).port());
    } else if (SocketOption<int>(socket, SO_TYPE) == SOCK_DGRAM) {
      datagram_ports_.insert(SocketAddress::OwnOf(socket).port());
    }
  }
}

std::string OutsidePeers::AbsentServer() const {
  const auto absent = std::ranges::find_if(
      refusing_, [this](const auto& entry) { return !listening_ports_.contains(entry.first); });
  return absent != refusing_.end() ? absent->second.ToString() : "";
}

}  // namespace lockstep::sim
