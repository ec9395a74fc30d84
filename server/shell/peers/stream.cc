#include "server/shell/peers/stream.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <climits>
#include <string_view>
#include <utility>

#include "net/codec.h"
#include "net/proto/peer.pb.h"
#include "net/transport.h"

namespace lockstep::server {
namespace {

// A peer chooses the text with which it ends a call, and the text goes to logs and to the status.
constexpr std::size_t kFailureBytesMax = 200;

int WholeMilliseconds(std::chrono::nanoseconds time) {
  return static_cast<int>(std::clamp<std::int64_t>(
      std::chrono::ceil<std::chrono::milliseconds>(time).count(), 0, INT_MAX));
}

// A member that was added through the API may have an address in gRPC's target syntax.
std::string_view WithoutScheme(std::string_view address) {
  for (const std::string_view scheme : {"dns:///", "dns:", "ipv4:", "ipv6:"}) {
    if (address.starts_with(scheme) && address.rfind(':') > scheme.size()) {
      return address.substr(scheme.size());
    }
  }
  return address;
}

}  // namespace

PeerStream::PeerStream(const std::string& address, const PeerTransportOptions& options, Pings pings)
    : ping_interval_(pings.interval.ns),
      ping_timeout_(pings.timeout.ns),
      wake_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
  const absl::StatusOr<Address> parsed = ParseAddress(WithoutScheme(address));
  Check(parsed.status());
  if (wake_ < 0) {
    Fail("this node has too many open files");
  }
  if (failure_.empty()) {
    Connect(*parsed, options);
  }
}

PeerStream::~PeerStream() {
  if (connection_ != nullptr) {
    // Otherwise the kernel would retransmit stale data for minutes. An open stream has no such timeout, because it also
    // expires while a slow proxy keeps its receive window closed.
    const int unacknowledged_ms = WholeMilliseconds(ping_interval_ + ping_timeout_);
    setsockopt(connection_->fd(), IPPROTO_TCP, TCP_USER_TIMEOUT, &unacknowledged_ms,
               sizeof(unacknowledged_ms));
  }
  if (wake_ >= 0) {
    close(wake_);
  }
}

void PeerStream::Connect(const Address& address, const PeerTransportOptions& options) {
  auto opened = rpc::ClientConnection::Open(address, options.backoff_max, options.tls.get(),
                                            [this](rpc::ClientCall& call) { Fail(call.error()); });
  if (!opened.ok()) {
    was_refused_ = rpc::ClientConnection::IsRefused(opened.status());
    Check(opened.status());
    return;
  }
  connection_ = *std::move(opened);
  rpc::Metadata headers;
  std::string introduction;
  if (!options.self.address.empty()) {
    introduction = net::DescribeSender(options.cluster, options.self);
    headers[net::kIntroductionKey] = introduction;
  }
  if (options.prove) {
    headers[net::kPeerProofHeader] = options.prove(introduction);
  }
  call_.KeepOpen(std::move(headers), net::kAnswerKey);
  connection_->Begin(net::kExchangeMethod, &call_);
  due_ = Clock::now() +
         std::chrono::nanoseconds((options.backoff_max + options.election_timeout * 2).ns);
  Check(connection_->Flush());
}

bool PeerStream::is_writable() const {
  return failure_.empty() && accepted() && !call_.has_unsent() && !connection_->blocked();
}

std::size_t PeerStream::Write(const std::vector<raft::Message>& messages) {
  v1::PeerBatch batch;
  for (const raft::Message& message : messages) {
    batch.add_messages(net::EncodeMessage(message));
  }
  connection_->Send(batch, &call_);
  // A ping that is almost due shares this write, which saves a wake-up on each side.
  if (const Clock::time_point now = Clock::now();
      !awaits_response_ && now + ping_interval_ / 8 >= due_) {
    Ping(now);
  }
  Check(connection_->Flush());
  return batch.ByteSizeLong();
}

void PeerStream::Poll(net::Mutex& mutex) {
  if (!failure_.empty()) {
    return;
  }
  std::array<pollfd, 2> ready = {pollfd{connection_->fd(), POLLIN, 0}, pollfd{wake_, POLLIN, 0}};
  if (connection_->blocked()) {
    ready[0].events |= POLLOUT;
  }
  const int wait_ms = WholeMilliseconds(due_ - Clock::now());
  mutex.Unlock();
  poll(ready.data(), ready.size(), wait_ms);
  mutex.Lock();
  if (ready[1].revents != 0) {
    eventfd_t count = 0;
    eventfd_read(wake_, &count);
  }
  if (!failure_.empty()) {
    return;
  }
  const std::uint64_t before = connection_->received_bytes();
  Check(connection_->Receive());
  KeepAlive(accepted() && connection_->received_bytes() != before);
  if (failure_.empty()) {
    Check(connection_->Flush());
  }
}

// Without pings, a partition shows only when TCP gives up, and a process that hangs never does. A ping may wait
// behind data, so any input counts as its response: a port keeps sending frames while it reads (server/shell/rpc/port_loop.cc).
void PeerStream::KeepAlive(bool received) {
  const Clock::time_point now = Clock::now();
  if (received) {
    awaits_response_ = false;
    due_ = now + ping_interval_;
  } else if (now >= due_ && awaits_response_) {
    Fail("timed out");
  } else if (now >= due_) {
    Ping(now);
  }
}

void PeerStream::Ping(Clock::time_point now) {
  connection_->Ping();
  awaits_response_ = true;
  due_ = std::max(now, due_) + ping_timeout_;
}

void PeerStream::Wake() const { eventfd_write(wake_, 1); }

void PeerStream::Fail(const std::string& why) {
  if (!failure_.empty()) {
    return;
  }
  // The cause comes after the address, or after the name of a status.
  const std::size_t colon = why.find(": ");
  const bool has_cause = colon != std::string::npos && colon + 2 < why.size();
  failure_ = why.substr(has_cause ? colon + 2 : 0, kFailureBytesMax);
  std::replace_if(
      failure_.begin(), failure_.end(), [](char c) { return c < ' ' || c > '~'; }, '?');
}

void PeerStream::Check(const absl::Status& status) {
  if (!status.ok()) {
    Fail(std::string(status.message()));
  }
}

}  // namespace lockstep::server
