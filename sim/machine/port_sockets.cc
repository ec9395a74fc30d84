#include "sim/machine/port_sockets.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"

namespace lockstep::sim {
namespace {

constexpr std::size_t kSocketFrameBytes = 16 << 10;
constexpr std::size_t kPacedFrameBytes = 4 << 10;
constexpr Duration kSocketTurnTime = Milliseconds(1);
constexpr std::size_t kMetricsPageBytes = 30 << 10;
// What lockstepd needs for an open call, and for a connection in its server for HTTP/1.1.
constexpr std::size_t kSocketCallBytes = 2 << 10;
constexpr std::size_t kHttpSocketBytes = 96 << 10;

bool IsHttp1(ClientSocket::Protocol protocol) {
  return protocol == ClientSocket::Protocol::kMonitor || protocol == ClientSocket::Protocol::kJson;
}

}  // namespace

// The sizes have the proportions of the smallest real machine.
server::rpc::PortLimits SocketLimits(std::uint64_t memory_bytes) {
  server::rpc::PortLimits limits;
  limits.SetBudget(Budget(memory_bytes));
  limits.message_bytes_max = memory_bytes / 32;
  limits.streams_max = 700;
  limits.served = {.calls = 200, .bytes = memory_bytes / 32};
  limits.read_timeouts.over_budget = Seconds(4);
  limits.keepalive_interval = Seconds(1);
  limits.keepalive_timeout = Milliseconds(500);
  limits.preface_timeout = Seconds(3);
  limits.pause_timeout = Seconds(6);
  limits.allows_pauses = true;
  return limits;
}

PortSockets::PortSockets(Process& process, MemoryLedger& memory, Calls& calls)
    : process_(process),
      memory_(memory),
      calls_(calls),
      limits_(SocketLimits(memory.bytes_max())),
      policy_(limits_, &memory, &usage_),
      http_policy_(memory.budget().http_connections, memory.budget().http_uploads, &memory),
      checks_(limits_, &memory) {}

void PortSockets::Notify(const std::shared_ptr<ClientSocket>& client) {
  if (client->id == 0) {
    Accept(client);
  }
  Wake(static_cast<std::int32_t>(client->id));
}

void PortSockets::Accept(const std::shared_ptr<ClientSocket>& client) {
  const Id id = client->id = ++last_id_;
  server::rpc::ConnectionPolicy::Admission admission = policy_.Open(id, client->host);
  sockets_.emplace(id, Socket{.client = client,
                              .timer = server::rpc::ConnectionTimer(process_.Now()),
                              .charged = std::move(admission.memory)});
  if (admission.displaced) {
    Close(*admission.displaced);
  }
  AccountAnonymous(id);
}

std::shared_ptr<PortConnection> PortSockets::Find(std::int32_t socket) const {
  const auto found = sockets_.find(static_cast<Id>(socket));
  return found == sockets_.end() ? nullptr : found->second.connection;
}

void PortSockets::Wake(std::int32_t socket) {
  active_.insert(static_cast<Id>(socket));
  ScheduleTurn(process_.Now() + kSocketTurnTime);
}

void PortSockets::CloseAll() {
  while (!sockets_.empty()) {
    Close(sockets_.begin()->first);
  }
}

bool PortSockets::IsEmpty() const {
  return sockets_.empty() && !policy_.has_paused() && usage_.request_bytes() == 0 &&
         usage_.finished_bytes == 0 && usage_.busy_connections == 0 &&
         usage_.serving_upload_bytes == 0 && usage_.streams == 0;
}

void PortSockets::ScheduleTurn(Instant at) {
  if (at >= next_turn_) {
    return;
  }
  next_turn_ = at;
  process_.Post(std::max(at - process_.Now(), kSocketTurnTime),
                [this, exists = std::weak_ptr(exists_), at] {
                  if (!exists.expired() && next_turn_ == at) {
                    next_turn_ = Instant::Never();
                    Turn();
                  }
                });
}

void PortSockets::Turn() {
  const Instant now = process_.Now();
  policy_.UpdateLimits(&limits_);
  const std::set<Id> active = std::exchange(active_, {});
  for (const Id id : active) {
    Serve(id);
  }
  if (checks_.IsDue(limits_, now)) {
    CheckTimeouts();
  }
  policy_.UpdateLimits(&limits_);
  for (const Id id : policy_.StartTurns(now)) {
    sockets_.at(id).is_paused = false;
    Wake(static_cast<std::int32_t>(id));
  }
  if (sockets_.empty()) {
    checks_.OnNoConnections();
  } else if (!active.empty()) {
    checks_.OnInput(now);
  }
  CheckMemory();
  ScheduleTurn(checks_.WakeTime(policy_.has_paused(), now));
}

void PortSockets::Serve(Id id) {
  const auto found = sockets_.find(id);
  if (found == sockets_.end()) {
    return;
  }
  Socket& socket = found->second;
  if (socket.client->has_left) {
    Close(id);
    return;
  }
  if (socket.protocol == socket.client->protocol) {
    Read(id, socket);
  } else if (socket.protocol == ClientSocket::Protocol::kNone) {
    Identify(id);
  } else {
    ServeHttp(id);
  }
  AccountAnonymous(id);
}

void PortSockets::Identify(Id id) {
  Socket& socket = sockets_.at(id);
  const ClientSocket::Protocol protocol = socket.client->protocol;
  const bool is_monitor = server::rpc::IsMonitorRequest(
      protocol == ClientSocket::Protocol::kMonitor ? "GET /metrics HTTP/1.1"
      : protocol == ClientSocket::Protocol::kJson  ? "POST /v3/watch HTTP/1.1"
                                                   : "PRI * HTTP/2.0");
  socket.timer.OnReceived(process_.Now());
  if (const std::optional<Id> refused = policy_.Identify(id, is_monitor)) {
    Close(*refused);
    if (refused == id) {
      return;
    }
  }
  socket.protocol = protocol;
  if (IsHttp1(protocol)) {
    Close(http_policy_.Open(id, is_monitor));
    ServeHttp(id);
    return;
  }
  socket.connection = std::make_shared<PortConnection>(&limits_, &usage_);
  socket.connection->socket = static_cast<std::int32_t>(id);
  socket.connection->is_anonymous = socket.client->is_anonymous;
  socket.client->is_accepted = true;
}

// A request of HTTP/1.1 has the ID of its socket.
void PortSockets::ServeHttp(Id id) {
  if (!sockets_.contains(id)) {
    return;
  }
  Socket& socket = sockets_.at(id);
  const std::shared_ptr<ClientSocket> client = socket.client;
  socket.protocol = client->protocol;
  if (client->protocol == ClientSocket::Protocol::kMonitor) {
    Close(http_policy_.SetExtraBytes(id, kMetricsPageBytes));
  } else if (!http_policy_.BeginApiRequest(id)) {
    Close(id);
  } else if (client->body_bytes == 0) {
    http_policy_.SetEvictable(id, false);
  } else {
    socket.body_bytes = client->body_bytes;
    const Instant now = process_.Now();
    for (const Id dropped : http_policy_.ReceiveBody(id, socket.body_bytes, now, now)) {
      sockets_.at(dropped).body_bytes = 0;
    }
  }
  Close(http_policy_.Evict());
  client->is_accepted = client->is_accepted || !client->is_closed;
}

void PortSockets::AccountAnonymous(Id id) {
  const auto found = sockets_.find(id);
  if (found == sockets_.end()) {
    return;
  }
  Socket& socket = found->second;
  if (!socket.client->is_anonymous) {
    policy_.EndAnonymity(id);
    return;
  }
  socket.charged.Resize(BytesOf(socket));
  Close(policy_.SetAnonymousBytes(id, socket.charged.bytes()));
}

// A client interleaves the frames of its calls.
std::size_t PortSockets::NextFrame(Socket& socket, std::int32_t* call) const {
  PortConnection& connection = *socket.connection;
  if (!connection.policy.has_waiting()) {
    socket.unacknowledged = 0;
  }
  const std::size_t connection_window = memory_.bytes_max() / 16 - socket.unacknowledged;
  auto next = connection.input.lower_bound(socket.next_call);
  for (std::size_t i = 0; i < connection.input.size() && connection_window > 0; ++i, ++next) {
    next = next == connection.input.end() ? connection.input.begin() : next;
    const PortConnection::Input& input = next->second;
    const std::size_t window =
        input.granted +
        (connection.has_narrow_windows ? server::rpc::kNarrowWindow : limits_.message_bytes_max);
    const std::size_t bytes =
        std::min({input.bytes - input.withheld_bytes - input.sent,
                  window - std::min(window, input.unacknowledged), connection_window,
                  kSocketFrameBytes - input.sent % kSocketFrameBytes});
    if (bytes > 0) {
      *call = next->first;
      return bytes;
    }
  }
  return 0;
}

void PortSockets::Read(Id id, Socket& socket) {
  std::int32_t call = 0;
  const Instant now = process_.Now();
  if (socket.connection == nullptr || socket.is_paused || now < socket.next_send ||
      NextFrame(socket, &call) == 0) {
    return;
  }
  PortConnection& connection = *socket.connection;
  std::size_t readable =
      policy_.ReadableBytes(id, connection.is_anonymous ? 0 : connection.policy.upload_bytes());
  if (readable == 0) {
    socket.is_paused = true;
    return;
  }
  const Duration pace = socket.client->pace;
  readable = pace == Duration() ? readable : std::min(readable, kPacedFrameBytes);
  std::size_t read = 0;
  while (const std::size_t bytes = std::min(readable - read, NextFrame(socket, &call))) {
    PortConnection::Input& input = connection.input.at(call);
    const bool is_first = input.sent == 0;
    read += bytes;
    input.sent += bytes;
    socket.unacknowledged += bytes;
    socket.next_call = input.sent % kSocketFrameBytes == 0 ? call + 1 : call;
    if (!calls_.ReceiveFrame(call, input.bytes, bytes, is_first)) {
      continue;  // its input is gone
    }
    input.unacknowledged += connection.policy.WithholdsWindow(*input.account) ? bytes : 0;
    if (input.sent == input.bytes) {
      calls_.ReceiveMessage(call, std::move(connection.input.extract(call).mapped().message));
    }
  }
  socket.timer.OnReceived(now);
  policy_.OnRead(id, read, connection.policy.upload_bytes() > 0);
  if (pace == Duration()) {
    Wake(connection.socket);
    return;
  }
  socket.next_send = Instant::Never();
  process_.Post(pace, [this, exists = std::weak_ptr(exists_), id] {
    if (!exists.expired() && sockets_.contains(id)) {
      sockets_.at(id).next_send = {};
      Wake(static_cast<std::int32_t>(id));
    }
  });
}

void PortSockets::CheckTimeouts() {
  using Phase = server::rpc::ConnectionFacts::Phase;
  const Instant now = process_.Now();
  Instant next = Instant::Never();
  std::vector<Id> expired;
  for (auto& [id, socket] : sockets_) {
    PortConnection* const connection = socket.connection.get();
    server::rpc::ConnectionFacts facts{.phase = IsHttp1(socket.protocol) ? Phase::kHttp1
                                                                         : Phase::kUnidentified};
    if (connection != nullptr) {
      facts = {.phase = Phase::kHttp2,
               .is_established = connection->has_made_call && !connection->is_anonymous,
               .has_calls = !connection->calls.empty(),
               .is_paused = socket.is_paused};
    }
    const server::rpc::ConnectionTimer::Verdict verdict = socket.timer.Check(
        limits_, facts, [] { return std::size_t{0}; }, now);
    next = std::min(next, facts.has_calls ? now : verdict.next_check);
    if (verdict.closes) {
      expired.push_back(id);
    } else if (connection != nullptr) {
      const bool are_buffers_full = connection->policy.AreBuffersFull(false);
      for (const std::int32_t call : connection->calls) {
        calls_.CheckTimeouts(call, are_buffers_full);
      }
      socket.charged.Resize(socket.client->buffer_bytes + connection->policy.open_call_bytes());
      if (verdict.pings && socket.client->responds_to_pings && !socket.is_paused) {
        socket.timer.OnReceived(now);
      }
    }
  }
  Close(expired);
  checks_.OnChecked(now, next);
  if (policy_.BeginShedding(now, checks_.interval())) {
    while (const std::optional<Id> id = policy_.NextToShed()) {
      Close(*id);
    }
  }
}

void PortSockets::Close(Id id) {
  const auto removed = sockets_.extract(id);
  if (removed.empty()) {
    return;
  }
  const Socket& socket = removed.mapped();
  socket.client->is_closed = true;
  policy_.Close(id);
  http_policy_.ReleaseBody(id);
  http_policy_.Close(id);
  if (socket.connection != nullptr) {
    for (const std::int32_t call : socket.connection->calls) {
      calls_.Disconnect(call);
    }
  }
}

void PortSockets::Close(const std::vector<Id>& ids) {
  for (const Id id : ids) {
    Close(id);
  }
}

std::size_t PortSockets::BytesOf(const Socket& socket) {
  return socket.client->buffer_bytes + socket.body_bytes +
         (IsHttp1(socket.protocol) ? kHttpSocketBytes : 0) +
         (socket.connection != nullptr ? socket.connection->calls.size() * kSocketCallBytes : 0);
}

// The rules notice at their next check that the buffers of connections have grown.
void PortSockets::CheckMemory() {
  const Instant now = process_.Now();
  if (now < next_memory_check_) {
    return;
  }
  next_memory_check_ = now + Milliseconds(20);
  const std::uint64_t requests = 2 * request_meter_.charged_bytes();  // each is parsed into a copy
  std::uint64_t all = requests;
  for (const auto& [id, socket] : sockets_) {
    all += BytesOf(socket);
  }
  const std::uint64_t bytes_max = memory_.bytes_max() - memory_.budget().program;
  over_limit_since_ =
      all > bytes_max ? std::optional(over_limit_since_.value_or(now)) : std::nullopt;
  if (requests > bytes_max || now - over_limit_since_.value_or(now) > checks_.interval() * 4) {
    throw Violation("machine-limits",
                    absl::StrCat("the ", sockets_.size(), " connections of a client port hold ",
                                 all, " bytes, ", requests, " of them for requests, but only ",
                                 bytes_max, " are left beside the program"));
  }
}

}  // namespace lockstep::sim
