#include "server/shell/os/port_watch.h"

#include <netdb.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <memory>
#include <utility>

#include "net/system_environment.h"

namespace lockstep::server {
namespace {

constexpr int kProbeFailuresMax = 3;

// Waits until `descriptor` is ready for `events`, or `end`.
bool WaitFor(int descriptor, short events, std::chrono::steady_clock::time_point end) {
  const auto left =
      std::chrono::duration_cast<std::chrono::milliseconds>(end - std::chrono::steady_clock::now());
  pollfd watched{.fd = descriptor, .events = events, .revents = 0};
  return poll(&watched, 1, static_cast<int>(std::max<std::int64_t>(left.count(), 0))) == 1;
}

bool ProbePort(const addrinfo& address, std::chrono::steady_clock::time_point end) {
  const int connection = socket(address.ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (connection < 0) {
    return false;
  }
  const bool connects =
      connect(connection, address.ai_addr, address.ai_addrlen) == 0 || errno == EINPROGRESS;
  // With or without TLS, the server closes a connection that ends without data. It does so on the thread that serves
  // all clients.
  char byte = 0;
  const bool responds = connects && WaitFor(connection, POLLOUT, end) &&
                        shutdown(connection, SHUT_WR) == 0 && WaitFor(connection, POLLIN, end) &&
                        recv(connection, &byte, sizeof(byte), 0) >= 0;
  close(connection);
  return responds;
}

}  // namespace

bool ProbePort(const Address& address, Duration timeout) {
  const auto end = std::chrono::steady_clock::now() + std::chrono::nanoseconds(timeout.ns);
  const bool is_wildcard = address.host == "0.0.0.0" || address.host == "::";
  addrinfo hints{};
  hints.ai_family = AF_UNSPEC;
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  // Without a host, getaddrinfo(3) gives the loopback device's addresses.
  if (getaddrinfo(is_wildcard ? nullptr : address.host.c_str(),
                  std::to_string(address.port).c_str(), &hints, &found) != 0) {
    return false;
  }
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> owned(found, &freeaddrinfo);
  for (const addrinfo* one = found; one != nullptr; one = one->ai_next) {
    if (ProbePort(*one, end)) {
      return true;
    }
  }
  return false;
}

PortWatch::PortWatch(const std::vector<Port>& ports, Duration interval,
                     OnUnresponsive on_unresponsive)
    : interval_(interval),
      on_unresponsive_(std::move(on_unresponsive)),
      watched_(ports.begin(), ports.end()),
      thread_(net::SystemEnvironment(), "port-watch", interval, PeriodicTask::First::kAfterPause,
              [this] { ProbeAll(); }) {}

void PortWatch::ProbeAll() {
  for (Watched& each : watched_) {
    const bool responds = ProbePort(each.port.address, interval_);
    each.has_responded = each.has_responded || responds;
    each.failures = responds ? 0 : each.failures + 1;
    if (each.failures > 0 && each.failures % kProbeFailuresMax == 0) {
      on_unresponsive_(each.port, each.has_responded);
    }
  }
}

}  // namespace lockstep::server
