#include "server/shell/rpc/port_loop.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <climits>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/assert.h"
#include "server/shell/os/deferred_wakes.h"
#include "server/shell/rpc/chain_verifier.h"
#include "server/shell/rpc/counted_allocators.h"
#include "server/shell/rpc/port_connection.h"
#include "server/shell/rpc/port_state.h"
#include "server/shell/rpc/relay.h"
#include "server/shell/rpc/tls.h"

namespace lockstep::server::rpc {
namespace {

constexpr std::string_view kPreface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

// Limits per connection and turn, so that no client starves the others.
constexpr std::size_t kWriteBytes = 128 << 10;
constexpr int kWritesPerTurn = 8;
constexpr int kReadsAtShutdown = 16;

// The input and the time without output after which Receive() sends a sign of life.
constexpr std::size_t kSilentReadBytes = 4 << 10;
constexpr Duration kSilentReadTime = Milliseconds(100);

// The input that a lingering connection may discard.
constexpr std::size_t kLingerBytesMax = 1 << 20;
// Anonymous connections get at least this much of each turn.
constexpr Duration kAnonymousSliceMin = Milliseconds(1);

constexpr std::uint64_t kWakeId = 0;
constexpr std::uint64_t kInnerBit = std::uint64_t{1} << 63;  // the other socket of a relay

Instant Now() {
  return {std::chrono::duration_cast<std::chrono::nanoseconds>(
              std::chrono::steady_clock::now().time_since_epoch())
              .count()};
}

// Megabytes in the send buffer would hide a slow reader's progress, and take memory that no ledger counts. Has no effect
// on Unix sockets.
void LimitUnsentBytes(int connection) {
  constexpr int kUnsentBytesMax = 128 << 10;
  setsockopt(connection, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &kUnsentBytesMax, sizeof(kUnsentBytesMax));
}

}  // namespace

PortLoop::PortLoop(PortOptions options, PortState* port)
    : options_(std::move(options)),
      port_(*port),
      dependencies_{options_},
      input_(ConnectionPolicy::kReadBytesMax),
      checks_(options_, options_.memory) {
  dependencies_.usage = port_.usage;
  dependencies_.returns = this;
  dependencies_.wake = [this](std::uint64_t id, std::int32_t stream) {
    Run([this, id, stream] {
      if (Connection* const connection = Find(id);
          connection != nullptr && connection->http2 != nullptr) {
        connection->http2->Wake(stream);
        ScheduleWrite(*connection);
      }
    });
  };
  epoll_ = epoll_create1(EPOLL_CLOEXEC);
  wake_ = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  CORE_ASSERT(epoll_ >= 0 && wake_ >= 0);
  std::uint32_t watched = 0;
  // Each write is a new edge, so the counter need not be read.
  SetEvents(wake_, kWakeId, &watched, EPOLLIN | EPOLLET);
}

PortLoop::~PortLoop() {
  close(epoll_);
  close(wake_);
  for (const Accepted& connection : accepted_) {
    close(connection.descriptor);
  }
}

// Other threads.

void PortLoop::Start(std::string thread_name) {
  thread_ = std::thread([this, name = std::move(thread_name)] {
    pthread_setname_np(pthread_self(), name.c_str());
    Loop();
  });
}

void PortLoop::WakeLocked() {
  if (std::exchange(asleep_, false)) {
    DeferredWakes::Wake(wake_);
  }
}

void PortLoop::Serve(Accepted connection) {
  ++connection_count_;
  const net::MutexLock lock(mutex_);
  accepted_.push_back(connection);
  WakeLocked();
}

void PortLoop::Return(std::unique_ptr<Call> call) {
  if (call->is_slow()) {
    port_.slow_calls.Put(std::move(call));
    return;
  }
  const net::MutexLock lock(mutex_);
  returned_.push_back(std::move(call));
  WakeLocked();
}

void PortLoop::Run(std::function<void()> task) {
  const net::MutexLock lock(mutex_);
  tasks_.push_back(std::move(task));
  WakeLocked();
}

void PortLoop::ReturnCompleted(std::unique_ptr<Call> call) {
  const net::MutexLock lock(mutex_);
  completed_.push_back(std::move(call));
  WakeLocked();
}

LoopLoad PortLoop::load() const {
  const net::MutexLock lock(mutex_);
  return {.utilization = busy_.Utilization(Now()), .connections = connection_count_};
}

std::size_t PortLoop::waiting_responses() const {
  const net::MutexLock lock(mutex_);
  return returned_.size();
}

std::future<void> PortLoop::Drain() {
  const auto drained = std::make_shared<std::promise<void>>();
  std::future<void> result = drained->get_future();
  Run([this, drained] {
    StartDraining();
    drained_ = drained;
  });
  return result;
}

void PortLoop::Stop(Duration grace) {
  const net::MutexLock lock(mutex_);
  stopping_ = true;
  stop_at_ = Now() + grace;
  asleep_ = false;
  DeferredWakes::Wake(wake_);
}

// The loop's thread.

void PortLoop::Loop() {
  std::array<epoll_event, 256> events;
  now_ = Now();
  while (!Finished()) {
    ProcessInbox();
    options_.after_turn();
    WriteScheduled();
    ServeAnonymous();
    WriteBacklogged();
    options_.after_turn();  // writing may have unblocked waiting calls
    UpdateLimits();
    StartUploadTurns();
    if (connections_.empty()) {
      checks_.OnNoConnections();
    } else if (std::exchange(had_input_, false)) {
      checks_.OnInput(now_);
    }
    const int ready =
        epoll_wait(epoll_, events.data(), static_cast<int>(events.size()), PrepareToWait());
    CORE_ASSERT(ready >= 0 || errno == EINTR);
    now_ = Now();
    UpdateLimits();
    for (int i = 0; i < ready; ++i) {
      OnReady(events[static_cast<std::size_t>(i)].data.u64,
              events[static_cast<std::size_t>(i)].events);
    }
    for (const std::uint64_t id : std::exchange(unread_, {})) {
      OnReady(id, EPOLLIN);
    }
    for (const std::uint64_t id : std::exchange(verifying_, {})) {
      if (Connection* const connection = Find(id)) {
        Admit(*connection);
      }
    }
    if (checks_.IsDue(dependencies_, now_)) {
      Tick();
    }
  }
  for (auto& [id, connection] : connections_) {
    shutdown(connection->socket.descriptor(), SHUT_WR);
    for (int i = 0; i < kReadsAtShutdown && SkipInput(*connection); ++i) {
    }
  }
  connections_.clear();
}

void PortLoop::ProcessInbox() {
  std::vector<std::unique_ptr<Call>> returned;
  std::vector<std::unique_ptr<Call>> completed;
  std::vector<Accepted> accepted;
  std::vector<std::function<void()>> tasks;
  {
    const net::MutexLock lock(mutex_);
    returned.swap(returned_);
    completed.swap(completed_);
    accepted.swap(accepted_);
    tasks.swap(tasks_);
    asleep_ = false;
  }
  for (const Accepted& connection : accepted) {
    Open(connection);
  }
  for (const std::function<void()>& task : tasks) {
    task();
  }
  const auto respond = [this](std::unique_ptr<Call> call) {
    if (Connection* const connection = Find(call->origin.connection);
        connection != nullptr && connection->http2 != nullptr) {
      connection->http2->Respond(std::move(call));
      ScheduleWrite(*connection);
    }
  };
  for (std::unique_ptr<Call>& call : completed) {
    respond(std::move(call));
  }
  for (std::unique_ptr<Call>& call : returned) {
    call->Complete();
    respond(std::move(call));
  }
  had_input_ =
      had_input_ || !returned.empty() || !completed.empty() || !accepted.empty() || !tasks.empty();
}

void PortLoop::WriteScheduled() {
  for (const std::uint64_t id : std::exchange(dependencies_.pending_output, {})) {
    if (Connection* const connection = Find(id)) {
      ScheduleWrite(*connection);
    }
  }
  for (const std::uint64_t id : std::exchange(scheduled_, {})) {
    if (Connection* const connection = Find(id)) {
      WriteOrDefer(*connection);
    }
  }
}

void PortLoop::WriteOrDefer(Connection& connection) {
  if (IsAnonymous(connection) || connection.is_accounted) {
    anonymous_turns_.push_back(connection.id);
    Account(connection);
  } else {
    connection.is_scheduled = false;
    Write(connection);
  }
}

int PortLoop::PrepareToWait() {
  const Instant now = Now();
  if (!MaySleep(now)) {
    return 0;
  }
  Instant until = std::min(checks_.WakeTime(has_waiting_uploads_, now), options_.next_deadline());
  if (draining_ || !verifying_.empty()) {
    until = std::min(until, now + CheckSchedule::kPollInterval);
  }
  return until == Instant::Never() ? -1
                                   : static_cast<int>(std::clamp<std::int64_t>(
                                         (until - now).ns / Milliseconds(1).ns + 1, 0, INT_MAX));
}

bool PortLoop::MaySleep(Instant now) {
  const net::MutexLock lock(mutex_);
  busy_.Add(now - now_, now);
  asleep_ = unread_.empty() && scheduled_.empty() && anonymous_turns_.empty() &&
            backlogged_.empty() && dependencies_.pending_output.empty() && returned_.empty() &&
            completed_.empty() && accepted_.empty() && tasks_.empty() &&
            (!stopping_ || stop_by_ != Instant::Never());
  return asleep_;
}

void PortLoop::Open(const Accepted& accepted) {
  const auto [id, descriptor, is_plaintext] = accepted;
  if (draining_) {
    close(descriptor);
    --connection_count_;
    return;
  }
  const std::string peer = PeerOf(descriptor, id);
  ConnectionPolicy::Admission admission;
  {
    const net::MutexLock lock(port_.mutex);
    admission = port_.policy.Open(id, peer.substr(0, peer.rfind(':')));
  }
  if (admission.displaced) {
    Refuse(*admission.displaced);
  }
  const bool uses_tls = options_.start_tls != nullptr && !is_plaintext;
  Connection& connection =
      *connections_
           .emplace(id, std::make_unique<Connection>(
                            id, descriptor, peer,
                            uses_tls ? options_.start_tls(descriptor) : Socket::Tls(), now_))
           .first->second;
  connection.memory = std::move(admission.memory);
  if (uses_tls != connection.socket.is_tls() ||
      (admission.is_greedy && !options_.admits_greedy(descriptor))) {
    Close(connection);
    return;
  }
  if (uses_tls && admission.is_reserved) {
    PreferHttp1(connection.socket.tls());
  }
  SetEvents(descriptor, id, &connection.watched, EPOLLIN);
  Account(connection);
}

PortLoop::Connection* PortLoop::Find(std::uint64_t id) const {
  const auto found = connections_.find(id);
  return found == connections_.end() ? nullptr : found->second.get();
}

void PortLoop::WithConnection(std::uint64_t id,
                              std::function<void(PortLoop&, Connection&)> action) {
  PortLoop& loop = port_.LoopOf(id);
  auto task = [&loop, id, action = std::move(action)] {
    if (Connection* const connection = loop.Find(id)) {
      action(loop, *connection);
    }
  };
  &loop == this ? task() : loop.Run(std::move(task));
}

void PortLoop::OnReady(std::uint64_t id, std::uint32_t events) {
  if (id == kWakeId) {
    return;
  }
  const auto found = connections_.find(id & ~kInnerBit);
  if (found == connections_.end()) {
    return;  // it was closed in this turn
  }
  had_input_ = true;
  Connection& connection = *found->second;
  if (connection.verifying) {
    return;
  }
  if (connection.timer.is_lingering()) {
    if (!SkipInput(connection)) {
      Close(connection);
    }
    return;
  }
  if (connection.relay != nullptr) {
    PumpRelay(connection);
    return;
  }
  if (IsAnonymous(connection)) {
    // Stop polling until its turn in ServeAnonymous().
    SetEvents(connection.socket.descriptor(), connection.id, &connection.watched, 0);
    ScheduleWrite(connection);
    return;
  }
  if ((events & EPOLLOUT) != 0) {
    ScheduleBacklog(connection);
  }
  if ((events & ~EPOLLOUT) != 0 || connection.socket.is_tls()) {
    Read(connection);
  }
}

void PortLoop::Read(Connection& connection) {
  if (connection.http2 != nullptr &&
      (connection.http2->is_paused() || connection.http2->has_input())) {
    connection.timer.OnReceived(now_);
    Receive(connection, {});
    return;
  }
  const std::size_t readable = ReadableBytes(connection);
  if (readable == 0) {
    ScheduleWrite(connection);  // Write() stops polling for input
    return;
  }
  const std::int64_t tls_bytes_before = TlsBytesOfThread();
  const ssize_t read = connection.socket.Read(input_.data(), readable);
  connection.tls_bytes += TlsBytesOfThread() - tls_bytes_before;
  if (read == Socket::kClosed) {
    if (!connection.socket.tls_error().empty()) {
      options_.on_tls_error(connection.peer, connection.socket.tls_error());
      Linger(connection);  // lets the TLS alert reach the client
      return;
    }
    Close(connection);
    return;
  }
  if (read == Socket::kWouldBlock) {
    ScheduleWrite(connection);  // TLS may have to write
    return;
  }
  if (connection.socket.has_buffered_input()) {
    unread_.push_back(connection.id);
  }
  const std::string_view bytes(input_.data(), static_cast<std::size_t>(read));
  connection.timer.OnReceived(now_);
  if (connection.http2 != nullptr) {
    Receive(connection, bytes);
    const net::MutexLock lock(port_.mutex);
    port_.policy.OnRead(connection.id, bytes.size(), connection.http2->upload_bytes() > 0);
  } else {
    connection.first.append(bytes);
    Admit(connection);
  }
}

void PortLoop::Admit(Connection& connection) {
  using Verdict = SanVerifier::Verdict;
  const Verdict verdict =
      options_.verifies_client_san ? san_verifier_.Verify(connection.socket) : Verdict::kMatch;
  const bool waited = std::exchange(connection.verifying, verdict == Verdict::kPending);
  switch (verdict) {
    case Verdict::kPending:
      verifying_.push_back(connection.id);
      SetEvents(connection.socket.descriptor(), connection.id, &connection.watched, 0);
      return;
    case Verdict::kMismatch:
      options_.on_tls_error(connection.peer,
                            "the certificate's subjectAltName does not match the source address: "
                            "add the address to it, or set peer-skip-client-san-verification");
      Linger(connection);
      return;
    case Verdict::kMatch:
      if (waited) {
        SetEvents(connection.socket.descriptor(), connection.id, &connection.watched, EPOLLIN);
        unread_.push_back(connection.id);
      }
      DetectProtocol(connection, std::exchange(connection.first, {}));
  }
}

void PortLoop::DetectProtocol(Connection& connection, std::string first) {
  if (draining_) {
    Close(connection);  // before the server's preface, so the client tries another node
    return;
  }
  if (kPreface.substr(0, first.size()) == std::string_view(first).substr(0, kPreface.size())) {
    if (first.size() < kPreface.size()) {
      connection.first = std::move(first);
      return;
    }
    if (!Identify(connection, /*is_monitor=*/false)) {
      return;
    }
    if (options_.memory != UnlimitedMemory()) {
      LimitUnsentBytes(connection.socket.descriptor());
    }
    connection.http2 =
        std::make_unique<Http2Connection>(connection.id, connection.peer, &dependencies_);
    if (const X509* const certificate = connection.socket.verified_certificate()) {
      connection.http2->SetCommonName(CommonNameOf(certificate));
    }
    Receive(connection, first);
    return;
  }
  const bool is_monitor = IsMonitorRequest(first);
  if (!Identify(connection, is_monitor)) {
    return;
  }
  std::array<int, 2> pair{-1, -1};
  if (options_.serve_http == nullptr ||
      socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, pair.data()) != 0) {
    Close(connection);
    return;
  }
  LimitUnsentBytes(connection.socket.descriptor());
  options_.serve_http(pair[1], connection.peer, connection.socket.is_tls(), is_monitor);
  connection.relay = std::make_unique<Relay>(pair[0], std::move(first));
  PumpRelay(connection);
}

void PortLoop::Receive(Connection& connection, std::string_view bytes) {
  had_input_ = had_input_ || !bytes.empty();
  received_bytes_.fetch_add(bytes.size(), std::memory_order_relaxed);
  connection.closing = !connection.http2->Receive(bytes, now_) || connection.closing;
  AccountCalls(connection);
  // On a slow link the sender's ping waits behind its data. Any frame shows it that this end is still reading.
  connection.read_since_sent += bytes.size();
  if (connection.read_since_sent >= kSilentReadBytes &&
      now_ - connection.timer.last_sent() >= kSilentReadTime && connection.unsent.empty()) {
    connection.http2->Ping();
  }
  ScheduleWrite(connection);
}

void PortLoop::PumpRelay(Connection& connection) {
  had_input_ = true;
  Relay& relay = *connection.relay;
  if (!relay.server_ended()) {
    connection.timer.OnReceived(now_);
  }
  if (!relay.Pump(connection.socket)) {
    Close(connection);
    return;
  }
  if (connection.socket.has_buffered_input() &&
      (relay.client_events(connection.socket) & EPOLLIN) != 0) {
    unread_.push_back(connection.id);
  }
  SetEvents(connection.socket.descriptor(), connection.id, &connection.watched,
            relay.client_events(connection.socket));
  SetEvents(relay.inner(), connection.id | kInnerBit, &connection.inner_watched,
            relay.inner_events());
}

void PortLoop::ScheduleWrite(Connection& connection) {
  if (!std::exchange(connection.is_scheduled, true)) {
    scheduled_.push_back(connection.id);
  }
}

void PortLoop::ScheduleBacklog(Connection& connection) {
  if (!std::exchange(connection.is_scheduled, true)) {
    backlogged_.push_back(connection.id);
  }
}

void PortLoop::Write(Connection& connection) {
  if (connection.verifying || connection.timer.is_lingering()) {
    return;
  }
  const bool is_anonymous = IsAnonymous(connection);
  const int writes = is_anonymous ? 1 : kWritesPerTurn;
  std::size_t written = 0;
  for (int i = 0; i < writes; ++i) {
    if (connection.unsent.empty() && connection.http2 != nullptr) {
      scratch_.clear();
      connection.http2->TakeOutput(&scratch_, kWriteBytes);
    }
    const std::string& out = connection.unsent.empty() ? scratch_ : connection.unsent;
    if (out.empty() || connection.http2 == nullptr) {
      break;
    }
    const ssize_t taken = connection.socket.Write(out);
    if (taken == Socket::kClosed) {
      Close(connection);
      return;
    }
    const std::size_t sent = taken == Socket::kWouldBlock ? 0 : static_cast<std::size_t>(taken);
    sent_bytes_.fetch_add(sent, std::memory_order_relaxed);
    if (sent > 0 || connection.unsent.empty()) {
      connection.timer.OnSent(now_);
      connection.read_since_sent = 0;
    }
    if (connection.unsent.empty()) {
      connection.unsent.assign(scratch_, sent);
      scratch_.clear();
    } else {
      // Progress on a full socket proves that the client is alive.
      if (sent > 0) {
        connection.timer.OnReceived(now_);
      }
      connection.unsent.erase(0, sent);
    }
    if (taken == Socket::kWouldBlock) {
      break;
    }
    written += sent;
    if (i + 1 == writes || written >= kWriteBytes) {
      is_anonymous ? ScheduleWrite(connection) : ScheduleBacklog(connection);
      break;
    }
  }
  AccountCalls(connection);
  if (connection.closing && connection.unsent.empty()) {
    Linger(connection);
    return;
  }
  if (connection.http2 != nullptr && connection.http2->is_paused()) {
    SetEvents(connection.socket.descriptor(), connection.id, &connection.watched, 0);
    return;
  }
  if (connection.http2 != nullptr && connection.http2->has_input()) {
    unread_.push_back(connection.id);
  }
  const bool to_write = !connection.unsent.empty() || connection.socket.waits_to_write();
  SetEvents(connection.socket.descriptor(), connection.id, &connection.watched,
            (connection.awaits_upload ? 0U : EPOLLIN) | (to_write ? EPOLLOUT : 0U));
}

void PortLoop::SetEvents(int descriptor, std::uint64_t id, std::uint32_t* watched,
                         std::uint32_t events) {
  if (*watched == events) {
    return;
  }
  epoll_event event{.events = events, .data = {.u64 = id}};
  // With an empty event mask, epoll would still report a hang-up in every turn.
  epoll_ctl(epoll_,
            *watched == 0 ? EPOLL_CTL_ADD
            : events == 0 ? EPOLL_CTL_DEL
                          : EPOLL_CTL_MOD,
            descriptor, &event);
  *watched = events;
}

void PortLoop::Linger(Connection& connection) {
  had_input_ = true;
  connection.timer.OnLinger(now_);
  connection.unsent.clear();
  connection.http2.reset();  // cancels its calls
  shutdown(connection.socket.descriptor(), SHUT_WR);
  SetEvents(connection.socket.descriptor(), connection.id, &connection.watched, EPOLLIN);
}

bool PortLoop::SkipInput(Connection& connection) {
  const ssize_t read = recv(connection.socket.descriptor(), input_.data(), input_.size(), 0);
  if (read <= 0) {
    return read < 0 && (errno == EAGAIN || errno == EINTR);
  }
  connection.skipped += static_cast<std::size_t>(read);
  return connection.skipped <= kLingerBytesMax;
}

// Closing the socket also removes it from epoll.
void PortLoop::Close(Connection& connection) {
  {
    const net::MutexLock lock(port_.mutex);
    port_.policy.Close(connection.id);
  }
  --connection_count_;
  connections_.erase(connection.id);
}

bool PortLoop::IsAnonymous(const Connection& connection) const {
  if (connection.http2 != nullptr) {
    return connection.http2->is_anonymous();
  }
  // The server for HTTP/1.1 has limits of its own.
  return connection.relay == nullptr &&
         (!connection.socket.is_established() || dependencies_.anonymous.requires_credentials());
}

void PortLoop::TakeTurns(std::deque<std::uint64_t>& queue, Duration slice_min,
                         absl::FunctionRef<void(std::uint64_t)> serve) const {
  if (queue.empty()) {
    return;
  }
  const Instant begin = Now();
  const Instant end = begin + std::max(begin - now_, slice_min);
  do {
    const std::uint64_t id = queue.front();
    queue.pop_front();
    serve(id);
  } while (!queue.empty() && Now() < end);
}

void PortLoop::WriteBacklogged() {
  TakeTurns(backlogged_, Duration(), [this](std::uint64_t id) {
    if (Connection* const connection = Find(id)) {
      WriteOrDefer(*connection);
    }
  });
}

void PortLoop::ServeAnonymous() {
  TakeTurns(anonymous_turns_, kAnonymousSliceMin, [this](std::uint64_t id) {
    // Each step may close the connection.
    const auto step = [this, id](const auto& action) {
      if (Connection* const connection = Find(id)) {
        action(*connection);
      }
    };
    step([this](Connection& connection) {
      if (!connection.verifying && !connection.timer.is_lingering() &&
          connection.relay == nullptr) {
        Read(connection);
      }
    });
    step([this](Connection& connection) {
      connection.is_scheduled = false;
      if (connection.relay == nullptr) {
        Write(connection);
      }
    });
    step([this](Connection& connection) { Account(connection); });
  });
}

void PortLoop::StartDraining() {
  if (std::exchange(draining_, true)) {
    return;
  }
  for (auto& [id, connection] : connections_) {
    if (connection->http2 != nullptr) {
      connection->http2->Drain();
      ScheduleWrite(*connection);
    }
  }
}

bool PortLoop::Drained() const {
  return std::all_of(connections_.begin(), connections_.end(), [](const auto& each) {
    const Connection& connection = *each.second;
    return connection.http2 != nullptr
               ? connection.http2->drained() && connection.unsent.empty() &&
                     !connection.is_scheduled
               : connection.relay == nullptr || !connection.relay->awaits_response();
  });
}

bool PortLoop::Finished() {
  if (stop_by_ == Instant::Never()) {
    const net::MutexLock lock(mutex_);
    if (stopping_) {
      stop_by_ = stop_at_;
      StartDraining();
    }
  }
  if (!draining_) {
    return false;
  }
  const bool drained = Drained();
  if (drained && drained_ != nullptr) {
    std::exchange(drained_, nullptr)->set_value();
  }
  return stop_by_ != Instant::Never() && (drained || now_ >= stop_by_);
}

}  // namespace lockstep::server::rpc
