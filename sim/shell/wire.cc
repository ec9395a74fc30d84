#include "sim/shell/wire.h"

#include <netinet/in.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <set>
#include <span>
#include <system_error>

#include "server/shell/rpc/relay.h"
#include "server/shell/rpc/socket.h"

namespace lockstep::sim {
namespace {

constexpr std::uint64_t kWakeEvent = 0;  // connections count from 1

// Makes the close of `socket` send a reset. This fails only for an invalid descriptor.
void AbortOnClose(int socket) {
  const linger abort{.l_onoff = 1, .l_linger = 0};
  setsockopt(socket, SOL_SOCKET, SO_LINGER, &abort, sizeof(abort));
}

// Both families have the port at the same offset.
std::uint16_t PortBy(int (*get_name)(int, sockaddr*, socklen_t*), int socket) {
  sockaddr_in6 address{};
  socklen_t length = sizeof(address);
  return get_name(socket, reinterpret_cast<sockaddr*>(&address), &length) == 0
             ? ntohs(address.sin6_port)
             : 0;
}

}  // namespace

struct Wire::Link {
  Link(int outer, int inner) : client(outer, nullptr), relay(std::in_place, inner, "") {}

  server::rpc::Socket client;
  std::optional<server::rpc::Relay> relay;  // none if the connection is half-open
  std::set<std::size_t> faults;
  std::uint32_t client_events = 0;
  std::uint32_t inner_events = 0;
};

Wire::Wire(std::function<void(int)> serve, std::atomic<std::uint64_t>* last_connection)
    : serve_(std::move(serve)),
      last_connection_(last_connection),
      epoll_(epoll_create1(EPOLL_CLOEXEC)),
      wake_(eventfd(0, EFD_CLOEXEC)) {
  if (std::uint32_t watched = 0;
      epoll_ < 0 || wake_ < 0 || !Watch(kWakeEvent, wake_, EPOLLIN, &watched)) {
    throw std::system_error(errno, std::generic_category(), "epoll");
  }
  thread_ = std::thread([this] { Loop(); });
}

Wire::~Wire() {
  eventfd_write(wake_, 1);  // fails only if the counter would overflow
  thread_.join();
  close(wake_);
  close(epoll_);
}

void Wire::Close() {
  const net::MutexLock lock(mutex_);
  for (auto each = links_.begin(); each != links_.end();) {
    Pump(each++);
  }
  links_.clear();
}

void Wire::Accept(int socket) {
  std::array<int, 2> pair{};
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, pair.data()) != 0) {
    close(socket);
    return;
  }
  const net::MutexLock lock(mutex_);
  served_.push_back(++*last_connection_);
  serve_(pair[1]);
  Pump(links_.emplace(served_.back(), std::make_unique<Link>(socket, pair[0])).first);
}

std::uint64_t Wire::ConnectionAt(std::uint64_t nth) {
  const net::MutexLock lock(mutex_);
  return nth >= 1 && nth <= served_.size() ? served_[nth - 1] : 0;
}

std::optional<std::pair<std::uint16_t, std::uint16_t>> Wire::PortsOf(std::uint64_t connection) {
  const net::MutexLock lock(mutex_);
  const auto found = links_.find(connection);
  if (found == links_.end()) {
    return std::nullopt;
  }
  const int socket = found->second->client.descriptor();
  return std::pair(PortBy(getpeername, socket), PortBy(getsockname, socket));
}

void Wire::SetSilent(bool is_silent) {
  const net::MutexLock lock(mutex_);
  if (std::exchange(is_silent_, is_silent) && !is_silent) {
    for (auto each = links_.begin(); each != links_.end();) {
      Pump(each++);
    }
  }
}

void Wire::Silence(std::uint64_t connection, std::size_t fault) {
  const net::MutexLock lock(mutex_);
  if (const auto found = links_.find(connection); found != links_.end()) {
    found->second->faults.insert(fault);
  }
}

void Wire::MakeHalfOpen(std::size_t fault) {
  const net::MutexLock lock(mutex_);
  for (const auto& [connection, link] : links_) {
    link->faults.insert(fault);
    link->relay.reset();
  }
}

void Wire::End(std::size_t fault) {
  const net::MutexLock lock(mutex_);
  for (auto next = links_.begin(); next != links_.end();) {
    if (const auto each = next++; each->second->faults.erase(fault) != 0) {
      Pump(each);
    }
  }
}

void Wire::ResetAll() {
  const net::MutexLock lock(mutex_);
  for (const auto& [connection, link] : links_) {
    AbortOnClose(link->client.descriptor());
  }
  links_.clear();
}

void Wire::Loop() {
  std::array<epoll_event, 64> events;
  while (true) {
    const int count = epoll_wait(epoll_, events.data(), events.size(), -1);
    const net::MutexLock lock(mutex_);
    for (const epoll_event& event :
         std::span(events).first(count < 0 ? 0 : static_cast<std::size_t>(count))) {
      const std::uint64_t connection = event.data.u64;
      if (connection == kWakeEvent) {
        return;
      }
      if (const auto found = links_.find(connection); found != links_.end()) {
        Pump(found);
      }
    }
  }
}

void Wire::Pump(Links::iterator entry) {
  Link& link = *entry->second;
  const bool flows = !is_silent_ && link.faults.empty();
  if (flows && !link.relay) {
    AbortOnClose(link.client.descriptor());
  }
  if (flows && !(link.relay && link.relay->Pump(link.client))) {
    links_.erase(entry);
    return;
  }
  const bool is_watched =
      Watch(entry->first, link.client.descriptor(),
            flows ? link.relay->client_events(link.client) : 0, &link.client_events) &&
      (!link.relay || Watch(entry->first, link.relay->inner(),
                            flows ? link.relay->inner_events() : 0, &link.inner_events));
  if (!is_watched) {  // it would hang otherwise
    links_.erase(entry);
  }
}

// A descriptor without events is removed, since epoll would still report its errors.
bool Wire::Watch(std::uint64_t connection, int descriptor, std::uint32_t events,
                 std::uint32_t* watched) const {
  const std::uint32_t before = std::exchange(*watched, events);
  const int operation = events == 0 ? EPOLL_CTL_DEL : before == 0 ? EPOLL_CTL_ADD : EPOLL_CTL_MOD;
  epoll_event event{.events = events, .data = {.u64 = connection}};
  return before == events || epoll_ctl(epoll_, operation, descriptor, &event) == 0;
}

}  // namespace lockstep::sim
