#include "server/shell/rpc/relay.h"

#include <sys/epoll.h>
#include <sys/socket.h>

#include <array>
#include <utility>

namespace lockstep::server::rpc {
namespace {

// In one call, so that no client keeps the others waiting.
constexpr int kStepsMax = 8;

}  // namespace

Relay::Relay(int inner, std::string first)
    : inner_(inner, nullptr), to_inner_{.held = std::move(first)} {}

Relay::End Relay::Move(Socket& from, Socket& to, Flow* flow) {
  std::array<char, 8192> bytes;
  for (int i = 0; i < kStepsMax; ++i) {
    if (flow->held.empty()) {
      const ssize_t came = from.Read(bytes.data(), bytes.size());
      if (came < 0) {
        return came == Socket::kClosed ? End::kSender : End::kNone;
      }
      flow->held.assign(bytes.data(), static_cast<std::size_t>(came));
    }
    const ssize_t taken = to.Write(flow->held);
    if (taken < 0) {
      return taken == Socket::kClosed ? End::kReceiver : End::kNone;
    }
    flow->held.erase(0, static_cast<std::size_t>(taken)).shrink_to_fit();
    flow->carried += static_cast<std::uint64_t>(taken);
  }
  return End::kNone;
}

bool Relay::Pump(Socket& client) {
  if (!client_ended_) {
    const std::uint64_t before = to_inner_.carried;
    const End end = Move(client, inner_, &to_inner_);
    owes_answer_ |= to_inner_.carried != before;
    if (end == End::kSender) {
      // It may still wait for its answers. The server ends once it has given them.
      client_ended_ = true;
      shutdown(inner_.descriptor(), SHUT_WR);
    } else if (end == End::kReceiver) {
      std::string().swap(to_inner_.held);  // it was told why nobody wants this
    }
  }
  if (!server_ended_) {
    const std::uint64_t before = to_client_.carried;
    const End end = Move(inner_, client, &to_client_);
    owes_answer_ &= to_client_.carried == before;
    if (end == End::kReceiver) {
      return false;
    }
    if (end == End::kSender) {
      // If the socket were closed while the client still sends, its last answer would be lost.
      server_ended_ = true;
      owes_answer_ = false;
      client.EndWriting();
    }
  }
  return !client_ended_ || !server_ended_;
}

std::uint32_t Relay::client_events(const Socket& client) const {
  return (to_inner_.held.empty() && !client_ended_ ? EPOLLIN : 0U) |
         (!to_client_.held.empty() || client.waits_to_write() ? EPOLLOUT : 0U);
}

std::uint32_t Relay::inner_events() const {
  return server_ended_
             ? 0U
             : (to_client_.held.empty() ? EPOLLIN : 0U) | (to_inner_.held.empty() ? 0U : EPOLLOUT);
}

}  // namespace lockstep::server::rpc
