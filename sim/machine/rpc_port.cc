#include "sim/machine/rpc_port.h"

#include <algorithm>
#include <array>

#include "absl/strings/str_cat.h"
#include "core/assert.h"
#include "server/node/rpc/method_table.h"
#include "sim/base/violation.h"

namespace lockstep::sim {

namespace rpc = server::rpc;

// The CallOrigin::stream of a credential check.
constexpr std::int32_t kCredentialCheck = -1;

namespace {

// Go's client repeats any request after the first two, and npm's etcd3 after all of these.
bool LibrariesRepeatAfter(absl::StatusCode code) {
  using Code = absl::StatusCode;
  return code == Code::kCancelled || code == Code::kDeadlineExceeded || code == Code::kUnknown ||
         code == Code::kResourceExhausted || code == Code::kAborted || code == Code::kInternal ||
         code == Code::kUnavailable;
}

bool MayWrite(std::string_view method) {
  return method == methods::kPut.path || method == methods::kDeleteRange.path ||
         method == methods::kTxn.path;
}

}  // namespace

class RpcPort::ServerCall final : public rpc::Client {
 public:
  ServerCall(RpcPort& port, RpcNetwork::Connection connection, Headers headers,
             std::shared_ptr<PortConnection> its_link)
      : link(std::move(its_link)),
        account{.id = static_cast<std::int32_t>(connection->id)},
        port_(port),
        connection_(std::move(connection)),
        headers_(std::move(headers)),
        peer_(caller().client.has_value()
                  ? absl::StrCat("ipv4:", HostOfClient(*caller().client), ":", caller().connection)
                  : absl::StrCat("ipv4:10.0.0.", caller().machine.value, ":0")) {
    if (caller().is_stalled) {
      port_.network_.network_.causes().Begin(Cause::kUnreadResponse, port_.machine());
    }
  }
  // Destroys the exchange first, because it may use the other members.
  ~ServerCall() override {
    Causes& causes = port_.network_.network_.causes();
    const SimTime now = port_.network_.scheduler_.now();
    if (caller().is_stalled) {
      causes.End(Cause::kUnreadResponse, now, port_.machine());
    }
    if (const auto snapshot = port_.snapshots_.find(id()); snapshot != port_.snapshots_.end()) {
      snapshot->second = now;
      causes.End(Cause::kPinnedData, now, port_.machine());
    } else if (const auto hashing = port_.hashings_.find(id()); hashing != port_.hashings_.end()) {
      hashing->second = now;
    }
    finished_ = true;
    exchange.reset();
    DropRequest();
    link->policy.Close(account);
    link->calls.erase(account.id);
  }
  ServerCall(const ServerCall&) = delete;
  ServerCall& operator=(const ServerCall&) = delete;

  const std::string& peer() const override { return peer_; }

  std::string_view Header(std::string_view header) const override {
    for (const auto& [key, value] : headers_) {
      if (key == header) {
        return value;
      }
    }
    return {};
  }

  std::shared_ptr<const std::string> common_name() const override {
    const std::string_view name = Header(kCommonNameHeader);
    return name == kNoCertificate
               ? nullptr
               : std::make_shared<const std::string>(name.empty() ? kv::kRoot : name);
  }

  void SetHeader(std::string_view, std::string_view) override {}  // net::CallStream shows none

  void Send(const google::protobuf::MessageLite& message) override {
    SendBytes(message.SerializeAsString());
  }

  void SendBytes(std::string_view message) override {
    if (finished_) {
      return;
    }
    CountUnread(message.size());
    if (caller().keeps_messages_at_port) {
      buffer_ += message;
      return;
    }
    const HeapScope unmeasured(nullptr);
    port_.network_.ToClient(connection_,
                            [to = connection_, bytes = std::string(message)]() mutable {
                              to->responses.push_back(std::move(bytes));
                            });
  }

  void BeginMessage(std::size_t bytes) override {
    const HeapScope unmeasured(nullptr);
    if (!caller().keeps_messages_at_port) {
      Client::BeginMessage(bytes);
    }
  }

  void SendPart(std::unique_ptr<rpc::MessageTail> part) override {
    if (!caller().keeps_messages_at_port) {
      const HeapScope unmeasured(nullptr);  // the client assembles the message
      Client::SendPart(std::move(part));
    } else if (!finished_) {
      CountUnread(part->bytes());
      parts_.push_back(std::move(part));
    }
  }

  void Finish(rpc::Status status) override {
    if (std::exchange(finished_, true)) {
      return;
    }
    DropRequest();
    if (status.text == "etcdserver: no leader" && method->first == methods::kWatch.path) {
      port_.last_leaderless_watch_ = port_.process_.Now();
    }
    port_.network_.trace_.Add(static_cast<std::uint64_t>(status.code));
    port_.network_.EndAtClient(
        connection_,
        {.code = status.code, .text = std::move(status.text), .detail = std::move(status.detail)});
    port_.process_.Post({}, [port = &port_, is_open = port_.is_open_, id = connection_->id] {
      if (*is_open) {
        port->Cancel(id);
      }
    });
  }

  std::size_t waiting_bytes() const override {
    if (caller().keeps_messages_at_port) {
      return unread_;
    }
    return unread_ * kWritableBelowBytes / (caller().is_stalled ? 1 : port_.options_.window_bytes);
  }

  bool AwaitDelivery() override { return is_full(); }
  bool is_full() const {
    return waiting_bytes() > (caller().keeps_messages_at_port ? 0 : kWritableBelowBytes) ||
           unsent != nullptr;
  }

  void Acknowledge(std::size_t bytes) {
    const bool was_full = is_full();
    unread_ -= bytes;
    last_read = port_.process_.Now();
    if (was_full && !is_full() && exchange != nullptr) {
      exchange->OnWritable();
    }
  }

  // Like Finish(), but what flow control has held back never arrives.
  void Reset(rpc::Status status) {
    if (!finished_ && is_full()) {
      port_.network_.ToClient(connection_, [to = connection_, max = port_.options_.frame_bytes] {
        const auto is_large = [max](const std::string& message) { return message.size() > max; };
        to->responses.erase(std::ranges::find_if(to->responses, is_large), to->responses.end());
      });
    }
    Finish(std::move(status));
  }

  std::uint64_t id() const { return connection_->id; }
  bool finished() const { return finished_; }
  const Caller& caller() const { return connection_->caller; }

  const std::shared_ptr<PortConnection> link;
  rpc::CallAccount account;
  MemoryHold request_memory;  // on a socket
  std::string request;        // while it waits to be served
  Instant last_received;
  const rpc::Methods::value_type* method = nullptr;
  SimTime opened;
  Instant deadline = Instant::Never();
  std::shared_ptr<void> attachment;         // of a unary call's token
  std::shared_ptr<rpc::Call> unsent;        // a response to a stalled client keeps its memory
  std::unique_ptr<rpc::Exchange> exchange;  // null for a unary method
  Instant last_read;
  Instant behind_since;
  std::optional<std::vector<std::string>> held;  // messages that wait for the credential check
  bool has_message = false;

 private:
  void DropRequest() {
    link->input.erase(account.id);
    link->policy.DropRequest(account);
    request_memory.Resize(0);
  }

  void CountUnread(std::size_t bytes) {
    if (!is_full()) {
      last_read = behind_since = port_.process_.Now();
    }
    unread_ += bytes;
    if (is_full()) {
      port_.ScheduleTick();
    }
    port_.network_.trace_.Add(bytes);
  }

  RpcPort& port_;
  const RpcNetwork::Connection connection_;
  const Headers headers_;
  const std::string peer_;
  std::size_t unread_ = 0;
  std::string buffer_;
  std::vector<std::unique_ptr<rpc::MessageTail>> parts_;
  bool finished_ = false;
};

RpcPort::RpcPort(RpcNetwork& network, Process& process, Options options)
    : network_(network), process_(process), options_(std::move(options)) {
  const bool is_free = network_.ports_.emplace(options_.address, this).second;
  CORE_ASSERT(is_free);
}

RpcPort::~RpcPort() { Close(); }

void RpcPort::Close() {
  if (!std::exchange(*is_open_, false)) {
    return;
  }
  network_.ports_.erase(options_.address);
  if (sockets_ != nullptr) {
    sockets_->CloseAll();
  }
  for (const auto& [id, call] : calls_) {
    call->Reset({.code = absl::StatusCode::kUnavailable, .text = "connection reset"});
  }
  calls_.clear();
  for (const auto& [id, connection] : std::exchange(accepted_, {})) {
    network_.EndAtClient(connection,
                         {.code = absl::StatusCode::kUnavailable, .text = "connection reset"});
  }
}

RpcPort::ServerCall* RpcPort::Find(std::uint64_t id) const {
  const auto found = calls_.find(id);
  return found == calls_.end() || found->second->finished() ? nullptr : found->second.get();
}

void RpcPort::Open(const RpcNetwork::Connection& connection, const std::string& method,
                   const Headers& headers, std::optional<Duration> timeout) {
  accepted_.erase(connection->id);
  ++calls_begun_;
  const std::shared_ptr<ClientSocket>& socket = connection->caller.on_socket.socket;
  const std::shared_ptr<PortConnection> link =
      socket == nullptr     ? std::make_shared<PortConnection>(&limits_, &usage_)
      : sockets_ == nullptr ? nullptr
                            : sockets_->Find(static_cast<std::int32_t>(socket->id));
  if (link == nullptr || !link->policy.TryOpen()) {
    network_.EndAtClient(connection,
                         {.code = absl::StatusCode::kUnavailable,
                          .text = link == nullptr ? "connection reset" : kStreamRefused});
    return;
  }
  ServerCall& call =
      *(calls_[connection->id] = std::make_unique<ServerCall>(*this, connection, headers, link));
  if (socket != nullptr) {
    link->calls.insert(call.account.id);
    link->has_made_call = true;
    call.request_memory = MemoryHold(sockets_->request_meter());
    call.last_received = process_.Now();
  }
  const auto found = options_.methods.find(method);
  if (found == options_.methods.end()) {
    call.Finish({.code = absl::StatusCode::kUnimplemented, .text = "unknown method " + method});
    return;
  }
  call.method = &*found;
  call.account.is_stream = found->second.open != nullptr;
  call.opened = network_.scheduler_.now();
  call.deadline = timeout.has_value() ? process_.Now() + *timeout : Instant::Never();
  RecordOverlap(call);
  if (NeedsCredentialCheck(call)) {
    CheckCredentials(call);
  } else if (found->second.open != nullptr) {
    call.exchange = found->second.open(&call);
  }
}

void RpcPort::RecordOverlap(const ServerCall& call) {
  const HeapScope unmeasured(nullptr);
  Causes& causes = network_.network_.causes();
  const auto count_with = [&](std::map<std::uint64_t, SimTime>& others) {
    const SimTime recent = call.opened - network_.keepalive_;
    std::erase_if(others, [recent](const auto& each) { return each.second < recent; });
    others[call.id()] = SimTime::Never();
    return others.size();
  };
  const std::string& path = call.method->first;
  if (path == methods::kSnapshot.path) {
    causes.Begin(Cause::kPinnedData, machine());
    if (count_with(snapshots_) > 2) {
      causes.Record(Cause::kThirdSnapshot, call.opened, machine());
    }
  } else if (path == methods::kAuthenticate.path || path == methods::kUserAdd.path ||
             path == methods::kUserChangePassword.path) {
    const std::size_t hashings = count_with(hashings_);
    if (hashings > 1) {
      causes.Record(Cause::kSharedHashing, call.opened, machine());
    }
    if (hashings > options_.queued_passwords_max) {
      causes.Record(Cause::kOverload, call.opened, machine());
    }
  }
}

bool RpcPort::NeedsCredentialCheck(const ServerCall& call) const {
  return options_.check_credentials != nullptr &&
         call.method->second.access == rpc::Access::kKnownToken && call.common_name() == nullptr;
}

void RpcPort::CheckCredentials(ServerCall& call) {
  call.held.emplace();
  auto check = std::make_unique<rpc::Call>();
  check->metadata = call.Metadata();
  check->origin = {.to = this, .connection = call.id(), .stream = kCredentialCheck};
  options_.check_credentials(call.method->first, std::move(check));
}

void RpcPort::EndCheck(const rpc::Call& check) {
  ServerCall* const call = Find(check.origin.connection);
  if (call == nullptr) {
    return;
  }
  call->account.denial = check.status;
  if (Admit(*call, 0)) {
    call->exchange = call->method->second.open(call);
  }
  std::vector<std::string> held = std::exchange(call->held, std::nullopt).value();
  for (std::string& message : held) {
    Receive(call->id(), std::move(message));
  }
}

bool RpcPort::Admit(ServerCall& call, std::size_t bytes) {
  if (call.account.denial.ok() && !call.link->is_anonymous) {
    return true;
  }
  // A call without a socket may stand for one on a connection that has presented credentials before.
  bytes = call.link->socket == 0 ? std::min(bytes, rpc::kAnonymousMessageBytesMax) : bytes;
  const rpc::Status status = call.link->policy.AdmitAnonymous(
      call.account,
      {.bytes = bytes,
       .is_watch = call.account.is_stream && call.method->second.access == rpc::Access::kKnownToken,
       .opens_stream = call.exchange == nullptr,
       .is_first = !call.has_message},
      options_.denied_requests, process_.Now());
  if (!status.ok()) {
    call.Finish(status);
  }
  return status.ok();
}

void RpcPort::ScheduleTick() {
  if (!std::exchange(is_tick_scheduled_, true)) {
    process_.Post(options_.timeouts.blocking_response / 3, [this, is_open = is_open_] {
      if (*is_open) {
        is_tick_scheduled_ = false;
        Tick();
      }
    });
  }
}

void RpcPort::Tick() {
  NoteCrowding();
  for (const auto& [id, call] : calls_) {
    if (call->finished() || !call->is_full() || call->link->socket != 0) {
      continue;
    }
    CheckUnreadSnapshot(*call);
    limits_.is_memory_overdrawn = options_.memory != nullptr && options_.memory->IsOverdrawn();
    if (!EndIfUnread(*call, /*are_buffers_full=*/false)) {
      ScheduleTick();
    }
  }
}

// An open snapshot pins state.db, and takes one of two slots.
void RpcPort::CheckUnreadSnapshot(const ServerCall& call) const {
  const Duration unread_for = process_.Now() - call.last_read;
  if (call.method->first == methods::kSnapshot.path &&
      unread_for > options_.snapshot_send_timeout * 2 &&
      !network_.network_.causes().Touched(Cause::kDelay, machine(), unread_for,
                                          network_.scheduler_.now())) {
    throw Violation("backup", absl::StrCat("node ", machine().value,
                                           " keeps a snapshot open that has not been read for ",
                                           unread_for.ns / Milliseconds(1).ns, " ms"));
  }
}

void RpcPort::CheckTimeouts(std::int32_t id, bool are_buffers_full) {
  ServerCall* const call = Find(static_cast<std::uint64_t>(id));
  if (call == nullptr) {
    return;
  }
  if (call->is_full()) {
    EndIfUnread(*call, are_buffers_full);
  } else if (!call->has_message) {
    const rpc::Status end = call->link->policy.CheckIncomplete(
        call->account, process_.Now() - call->last_received, are_buffers_full);
    if (!end.ok()) {
      call->Finish(end);
    }
  }
}

bool RpcPort::EndIfUnread(ServerCall& call, bool are_buffers_full) {
  const bool is_stream = call.account.is_stream;
  const std::optional<absl::StatusCode> code = call.link->policy.CheckUnread(
      call.account,
      {.idle = process_.Now() - call.last_read,
       .behind = process_.Now() - call.behind_since,
       .is_stream = is_stream,
       .is_finished = call.unsent != nullptr,
       .blocks_others = (call.exchange != nullptr && call.exchange->blocks_others()) ||
                        (call.unsent != nullptr && call.unsent->blocks_others()),
       .response = call.unsent.get()},
      are_buffers_full);
  if (!code) {
    return false;
  }
  // Lists and data may need the memory of the saturated phase's paused watchers.
  // A RangeStream competes with lists instead.
  if (is_stream && !call.method->first.ends_with("/RangeStream") &&
      last_crowded_ < call.last_read && !call.caller().keeps_messages_at_port) {
    throw Violation(
        "watch-resumption",
        absl::StrCat("node ", machine().value, " reset an unread call of ", call.method->first,
                     ", but had too few streams for any to be waiting for memory"));
  }
  // Only a stalled client leaves a response unread, and its transactions write.
  if (MayWrite(call.method->first) && call.unsent->status.ok() && LibrariesRepeatAfter(*code)) {
    throw Violation("exactly-once",
                    absl::StrCat("node ", machine().value, " ended a successful write with ",
                                 absl::StatusCodeToString(*code),
                                 ", after which a client library sends it again"));
  }
  call.Reset({.code = *code, .text = kStreamReset});
  return true;
}

// A single unread stream must delay no other, so it takes three streams for one to wait.
void RpcPort::NoteCrowding() {
  const auto is_stream = [](const auto& each) { return each.second->exchange != nullptr; };
  if (std::ranges::count_if(calls_, is_stream) >= 3) {
    last_crowded_ = process_.Now();
  }
}

void RpcPort::Cancel(std::uint64_t id) {
  if (is_tick_scheduled_) {
    NoteCrowding();
  }
  const auto found = calls_.find(id);
  if (found == calls_.end()) {
    return;
  }
  const std::shared_ptr<PortConnection> link = found->second->link;
  calls_.erase(found);
  last_call_ended_ = process_.Now();
  ServeWaiting(*link);
}

void RpcPort::Notify(const std::shared_ptr<ClientSocket>& socket) {
  if (sockets_ == nullptr) {
    CORE_ASSERT(options_.memory != nullptr && options_.memory->has_limit());
    PortSockets::Calls& calls = *this;
    sockets_ = std::make_unique<PortSockets>(process_, *options_.memory, calls);
  }
  sockets_->Notify(socket);
}

void RpcPort::Disconnect(std::int32_t id) {
  if (ServerCall* const call = Find(static_cast<std::uint64_t>(id))) {
    call->Reset({.code = absl::StatusCode::kUnavailable, .text = "connection reset"});
  }
}

void RpcPort::Receive(std::uint64_t id, std::string message) {
  ServerCall* const call = Find(id);
  if (call == nullptr) {
    return;
  }
  if (call->held.has_value()) {
    call->held->push_back(std::move(message));
    return;
  }
  if (call->link->socket != 0) {
    const SocketCall& shape = call->caller().on_socket;
    const std::size_t bytes = std::max(shape.request_bytes, message.size());
    call->link->input[call->account.id] = {.message = std::move(message),
                                           .bytes = bytes,
                                           .withheld_bytes = shape.withheld_bytes,
                                           .account = &call->account};
    sockets_->Wake(call->link->socket);
  } else if (ReceiveFrame(call->account.id, message.size(), message.size(), /*is_first=*/true)) {
    ReceiveMessage(call->account.id, std::move(message));
  }
}

bool RpcPort::ReceiveFrame(std::int32_t id, std::size_t message_bytes, std::size_t bytes,
                           bool is_first) {
  ServerCall& call = *calls_.at(static_cast<std::uint64_t>(id));
  rpc::CallPolicy& policy = call.link->policy;
  if (is_first) {
    if (!Admit(call, message_bytes)) {
      return false;
    }
    policy.BeginMessage(call.account, message_bytes);
  }
  if (!policy.TryReceive(call.account, bytes)) {
    call.Finish(policy.Refusal(call.account));
    return false;
  }
  if (call.link->socket != 0) {
    call.request_memory.Resize(call.request_memory.bytes() + bytes);
    call.last_received = process_.Now();
  }
  return true;
}

void RpcPort::ReceiveMessage(std::int32_t id, std::string message) {
  ServerCall& call = *calls_.at(static_cast<std::uint64_t>(id));
  rpc::CallPolicy& policy = call.link->policy;
  policy.EndMessage(call.account);
  call.has_message = true;
  if (network_.observer_ != nullptr) {
    network_.observer_(call.method->first, message);
  }
  if (call.exchange != nullptr) {
    policy.Release(call.account, call.account.message_bytes);
    call.request_memory.Resize(0);
    call.exchange->OnMessage(std::move(message));
    options_.after_turn();
    return;
  }
  call.request = std::move(message);
  if (policy.ServesNow(call.account)) {
    Serve(call);
  }
}

void RpcPort::Serve(ServerCall& call) {
  const std::size_t bytes = call.account.message_bytes;
  call.link->policy.BeginServing(call.account, bytes);
  const Duration delay = call.caller().on_socket.service_time;
  if (delay == Duration()) {
    Dispatch(call);
    return;
  }
  process_.Post(delay,
                [this, is_open = is_open_, id = call.id(), socket = call.link->socket, bytes] {
                  if (!*is_open) {
                    return;
                  }
                  ServerCall* const open = Find(id);
                  open != nullptr ? Dispatch(*open) : EndServing(id, socket, bytes);
                });
}

void RpcPort::Dispatch(ServerCall& call) {
  const rpc::Method& method = call.method->second;
  std::unique_ptr<rpc::Call> unary = method.make();
  unary->request = std::move(call.request);
  unary->request_bytes = call.account.message_bytes;
  unary->peer = std::make_shared<const std::string>(call.peer());
  unary->metadata = call.Metadata();
  unary->began = process_.Now();
  unary->deadline = call.deadline;
  call.attachment = unary->cancellation.Attach();
  unary->has_flow_control = true;
  unary->origin = {.to = this, .connection = call.id(), .stream = call.link->socket};
  if (call.method->first == methods::kRange.path) {
    reads_.insert(call.id());
  }
  method.serve(std::move(unary));
  options_.after_turn();
}

// A connection that has closed has already released its requests.
void RpcPort::EndServing(std::uint64_t id, std::int32_t socket, std::size_t request_bytes) {
  std::shared_ptr<PortConnection> link = socket == 0 ? nullptr : sockets_->Find(socket);
  if (const auto found = calls_.find(id); found != calls_.end()) {
    found->second->request_memory.Resize(0);
    link = found->second->link;
  }
  if (link != nullptr) {
    link->policy.EndServing(request_bytes);
    ServeWaiting(*link);
  }
}

void RpcPort::ServeWaiting(PortConnection& connection) {
  const auto find = [this](std::int32_t id) { return Find(static_cast<std::uint64_t>(id)); };
  while (const std::optional<std::int32_t> id = connection.policy.TakeWaiting(find)) {
    if (ServerCall* const call = find(*id)) {
      Serve(*call);
    }
  }
  if (connection.socket != 0) {
    sockets_->Wake(connection.socket);
  }
}

void RpcPort::HalfClose(std::uint64_t id) {
  if (ServerCall* const call = Find(id); call != nullptr && call->exchange != nullptr) {
    call->exchange->OnHalfClosed();
  }
}

void RpcPort::Acknowledge(std::uint64_t id, std::size_t bytes) {
  if (ServerCall* const call = Find(id)) {
    call->Acknowledge(bytes);
  }
}

std::string RpcPort::FindWaitingCall(bool requires_leader, SimTime checked_until) const {
  static constexpr std::array kMethods = {"/Watch", "/LeaseKeepAlive", "/Lock", "/Campaign",
                                          "/Observe"};
  for (const auto& [id, call] : calls_) {
    if (call->finished() || (NeedsCredentialCheck(*call) && call->opened >= checked_until) ||
        (requires_leader && call->Header("hasleader") != "true")) {
      continue;
    }
    const std::string& path = call->method->first;
    if (std::ranges::any_of(kMethods, [&](const char* name) { return path.ends_with(name); }) &&
        !path.starts_with("/grpc.health.")) {
      return path;
    }
  }
  return "";
}

std::set<std::uint64_t> RpcPort::AbandonedReads() const {
  std::set<std::uint64_t> abandoned = reads_;
  std::erase_if(abandoned, [this](std::uint64_t id) { return calls_.contains(id); });
  return abandoned;
}

// The port keeps the call, because a posted function may outlive the node.
void RpcPort::Return(std::unique_ptr<rpc::Call> call) {
  const auto returned = returned_.insert(returned_.end(), std::move(call));
  process_.Post({}, [this, is_open = is_open_, returned] {
    if (*is_open) {
      Respond(*returned);
      returned_.erase(returned);
    }
  });
}

void RpcPort::Respond(const std::shared_ptr<rpc::Call>& returned) {
  rpc::Call& call = *returned;
  if (call.origin.stream == kCredentialCheck) {
    EndCheck(call);
    return;
  }
  call.Complete();
  EndServing(call.origin.connection, call.origin.stream, call.request_bytes);
  const bool is_read = reads_.erase(call.origin.connection) != 0;
  ServerCall* const open = Find(call.origin.connection);
  if (open == nullptr) {
    return;
  }
  if (call.continuation != nullptr) {
    open->exchange = rpc::Continue(call, open);
    return;
  }
  if (MayWrite(open->method->first) && call.status.text.ends_with("request timed out")) {
    last_timed_out_write_ = std::max(last_timed_out_write_, open->opened);
  }
  if (open->caller().is_stalled) {
    if (is_read && call.status.text.ends_with("request timed out")) {
      last_timeout_ = network_.scheduler_.now();
    }
    open->unsent = returned;
    open->link->policy.SetUnsent(open->account,
                                 call.message.size() + open->caller().on_socket.response_bytes,
                                 /*is_finished=*/true);
    open->last_read = open->behind_since = process_.Now();
    ScheduleTick();
    return;
  }
  if (call.status.ok()) {
    const HeapScope unmeasured(nullptr);  // the client assembles the message
    while (call.tail != nullptr) {
      call.ContinueMessage(&call.message);
    }
    std::array<char, rpc::Prefix::kBytes> prefix{};
    if (call.message.copy(prefix.data(), prefix.size()) != prefix.size() ||
        rpc::Prefix::Read(prefix).length != call.message.size() - prefix.size()) {
      throw Violation("response-format",
                      "a response of " + open->method->first +
                          " has a length prefix that does not match its size of " +
                          std::to_string(call.message.size()) + " bytes with the prefix");
    }
    open->SendBytes(std::string_view(call.message).substr(prefix.size()));
  }
  open->Finish(call.status);
}

}  // namespace lockstep::sim
