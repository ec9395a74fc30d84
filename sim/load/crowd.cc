#include "sim/load/crowd.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/rpc/method_table.h"
#include "sim/base/violation.h"
#include "sim/machine/port_sockets.h"
#include "sim/machine/rpc_port.h"

namespace lockstep::sim {
namespace {

// Within the time that a member gives a request.
constexpr Duration kCrowdPatience = Seconds(5);
constexpr Duration kCrowdPollInterval = Milliseconds(20);
constexpr std::size_t kAlwaysServedBytes = 1000;

}  // namespace

Crowd::Crowd(RpcNetwork& network, Process& process, std::string address, std::uint64_t memory_bytes,
             std::string name)
    : network_(network),
      process_(process),
      address_(std::move(address)),
      memory_bytes_(memory_bytes),
      limits_(SocketLimits(memory_bytes)),
      name_(std::move(name)) {
  user_ = Connect({.host = "user"});
  Settle();
}

void Crowd::Require(bool holds, Property property, std::string_view otherwise) const {
  if (!holds) {
    throw Violation(
        property, absl::StrCat("at ", address_, ", beside ", name_, ", ", std::string(otherwise)));
  }
}

Crowd::Socket Crowd::Connect(ClientSocket client) {
  Notify(sockets_.emplace_back(std::make_shared<ClientSocket>(std::move(client))));
  return sockets_.back();
}

void Crowd::Disconnect(const Socket& socket) {
  socket->has_left = true;
  Notify(socket);
}

const Crowd::Call& Crowd::Begin(Call call) {
  Send(calls_.emplace_back(std::move(call)));
  return calls_.back();
}

void Crowd::Send(Call& call) {
  constexpr std::uint64_t kFirstConnection = 9'000'000;
  SimTransport transport(network_, process_,
                         {.client = 0,
                          .connection = kFirstConnection + call.shape.socket->id,
                          .is_stalled = call.shape.response_bytes != 0,
                          .on_socket = call.shape});
  etcdserverpb::RangeRequest get;
  get.set_key("~crowd");
  get.set_serializable(true);
  call.began = now();
  call.stream =
      transport.Open(address_, call.is_stream ? methods::kWatch.path : methods::kRange.path, {});
  call.stream->Write(call.is_stream ? "" : get.SerializeAsString());
}

void Crowd::Wait(Duration time) {
  for (const Instant end = now() + time; now() < end;) {
    // Only repeated calls need a prompt reaction.
    const bool is_busy = std::ranges::any_of(calls_, &Call::repeats);
    process_.Sleep(std::min(end - now(), is_busy ? kCrowdPollInterval : Milliseconds(500)));
    Poll();
  }
}

void Crowd::Poll() {
  for (Call& call : calls_) {
    if (call.stream == nullptr) {
      continue;
    }
    while (call.stream->Read(now())) {
    }
    if (!call.stream->status()) {
      continue;
    }
    call.status = std::exchange(call.stream, nullptr)->status().value();
    CheckStatus(call);
    if (call.repeats && !call.shape.socket->is_closed) {
      completed_ += call.status.ok() ? 1U : 0U;
      Send(call);
    }
  }
  Require(!user_->is_closed || user_->has_left, "fairness",
          "the oldest connection was closed, although its client behaves well");
}

// By docs/reference/client-recovery.md.
void Crowd::CheckStatus(const Call& call) const {
  using Code = absl::StatusCode;
  const SocketCall& shape = call.shape;
  const Code code = call.status.code;
  const std::string outcome =
      absl::StrCat("a call of ", shape.request_bytes, " bytes ended with ",
                   absl::StatusCodeToString(code), " \"", call.status.text, "\"");
  if (shape.socket->is_anonymous && shape.request_bytes > server::rpc::kAnonymousMessageBytesMax) {
    Require(code != Code::kOk, "machine-limits", "without credentials, " + outcome);
    return;
  }
  if (code == Code::kOk || (code == Code::kUnavailable && shape.socket->is_closed)) {
    return;
  }
  if (call.is_stream) {
    Require(code == Code::kUnavailable || code == Code::kInternal, "watch-resumption",
            outcome + ", after which no client resumes its stream");
  }
  if (call.status.text.contains("too many requests")) {
    Require(call.is_stream || code == Code::kResourceExhausted, "progress", outcome);
    Require(
        excuses_refusals && (shape.request_bytes > kAlwaysServedBytes || shape.withheld_bytes != 0),
        "fairness", outcome + ", instead of waiting");
    return;
  }
  if (call.status.text == kStreamRefused) {
    Require(shape.socket != user_, "fairness", outcome + " on a connection without other calls");
    return;
  }
  const bool is_incomplete =
      shape.withheld_bytes != 0 && (call.is_stream || code == Code::kDeadlineExceeded);
  const bool is_unread = shape.response_bytes != 0 && code == Code::kCancelled;
  Require(is_incomplete || is_unread, "progress", outcome);
  Require(now() - call.began > limits_.read_timeouts.over_budget * 3 / 4, "fairness",
          outcome + " after only a short pause");
}

void Crowd::AwaitEnd(const Call& call, std::string_view what) {
  for (const Instant end = now() + kCrowdPatience; call.stream != nullptr && now() < end;) {
    Wait(kCrowdPollInterval);
  }
  Require(call.stream == nullptr, "fairness",
          absl::StrCat(std::string(what), " of ", call.shape.request_bytes,
                       " bytes got no response in ", kCrowdPatience.ns / 1'000'000, " ms"));
}

void Crowd::AwaitRepeatedCalls() {
  std::vector<const Call*> last;
  for (Call& call : calls_) {
    if (std::exchange(call.repeats, false)) {
      last.push_back(&call);
    }
  }
  for (const Call* const call : last) {
    AwaitEnd(*call, "one of their own requests");
  }
}

void Crowd::CheckRequest(std::size_t bytes) {
  AwaitEnd(Begin({.shape = {.socket = user_, .request_bytes = bytes}}), "a user's request");
}

Crowd::Socket Crowd::CheckMonitor(const std::string& host) {
  Socket monitor = Connect({.host = host, .protocol = ClientSocket::Protocol::kMonitor});
  Settle();
  Require(monitor->is_accepted, "fairness", "a monitor got no response");
  return monitor;
}

void Crowd::CheckNewcomer() {
  const Socket newcomer = Connect({.host = "newcomer"});
  Settle();
  Require(newcomer->is_accepted, "fairness", "the first connection of another host was refused");
  Disconnect(newcomer);
}

void Crowd::Leave() {
  calls_.clear();
  for (const Socket& socket : sockets_) {
    Disconnect(socket);
  }
  const RpcPort* const port = network_.PortAt(address_);
  for (const Instant end = now() + kCrowdPatience; port->has_socket_state() && now() < end;) {
    Settle();
  }
  Require(!port->has_socket_state(), "resource-bounds",
          "the port still counts calls or bytes after all clients have left");
}

}  // namespace lockstep::sim
