#include "server/shell/rpc/relay.h"

#include <sys/epoll.h>
#include <sys/socket.h>

#include <array>
#include <utility>

namespace lockstep::server::rpc {
namespace {

// Limits the work of one call, so that no client starves the others.
constexpr int kStepsMax = 8;

}  // namespace

Relay::Relay(int inner, std::string first)
    : inner_(inner, nullptr), to_inner_{.buffer = std::move(first)} {}

Relay::End Relay::Copy(Socket& from, Socket& to, Flow* flow) {
  std::array<char, 8192> bytes;
  for (int i = 0; i < kStepsMax; ++i) {
    if (flow->buffer.empty()) {
      const ssize_t received = from.Read(bytes.data(), bytes.size());
      if (received < 0) {
        return received == Socket::kClosed ? End::kSender : End::kNone;
      }
      flow->buffer.assign(bytes.data(), static_cast<std::size_t>(received));
    }
    const ssize_t written = to.Write(flow->buffer);
    if (written < 0) {
      return written == Socket::kClosed ? End::kReceiver : End::kNone;
    }
    flow->buffer.erase(0, static_cast<std::size_t>(written)).shrink_to_fit();
    flow->bytes_copied += static_cast<std::uint64_t>(written);
  }
  return End::kNone;
}

bool Relay::Pump(Socket& client) {
  if (!client_ended_) {
    const std::uint64_t before = to_inner_.bytes_copied;
    const End end = Copy(client, inner_, &to_inner_);
    awaits_response_ |= to_inner_.bytes_copied != before;
    if (end == End::kSender) {
      // The client may still await responses. The server closes after sending them.
      client_ended_ = true;
      shutdown(inner_.descriptor(), SHUT_WR);
    } else if (end == End::kReceiver) {
      std::string().swap(to_inner_.buffer);  // the server's response gives the reason
    }
  }
  if (!server_ended_) {
    const std::uint64_t before = to_client_.bytes_copied;
    const End end = Copy(inner_, client, &to_client_);
    awaits_response_ &= to_client_.bytes_copied == before;
    if (end == End::kReceiver) {
      return false;
    }
    if (end == End::kSender) {
      // Only half-close: a close while the client still sends would discard the last response.
      server_ended_ = true;
      awaits_response_ = false;
      client.EndWriting();
    }
  }
  return !client_ended_ || !server_ended_;
}

std::uint32_t Relay::client_events(const Socket& client) const {
  return (to_inner_.buffer.empty() && !client_ended_ ? EPOLLIN : 0U) |
         (!to_client_.buffer.empty() || client.waits_to_write() ? EPOLLOUT : 0U);
}

std::uint32_t Relay::inner_events() const {
  return server_ended_ ? 0U
                       : (to_client_.buffer.empty() ? EPOLLIN : 0U) |
                             (to_inner_.buffer.empty() ? 0U : EPOLLOUT);
}

}  // namespace lockstep::server::rpc
