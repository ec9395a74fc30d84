#include "net/client/session_writer.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "core/types.h"

namespace lockstep::net {
namespace {

bool IsUnimplemented(const Error& error) { return error.cause == ErrorCause::kUnimplemented; }

constexpr char kExecute[] = "/lockstep.v1.Kv/Execute";

}  // namespace

// A write's sequence number in a session.
class SessionWriter::Ticket {
 public:
  explicit Ticket(SessionWriter& writer) : writer_(writer) {}
  ~Ticket() { Finish(); }
  Ticket(const Ticket&) = delete;
  Ticket& operator=(const Ticket&) = delete;

  // Allocates a sequence number, unless the ticket has one, and writes it into the request.
  std::optional<Error> Stamp(Caller::Call& call, v1::Session* stamp) {
    if (session_ == nullptr) {
      if (std::optional<Error> error = AllocateSequence(call)) {
        return error;
      }
    }
    const MonitorLock lock(monitor());
    stamp->set_id(session_->id().value);
    stamp->set_sequence(sequence_);
    stamp->set_acknowledged(session_->Acknowledged());
    stamp->set_forward(call.forwards());
    return std::nullopt;
  }

  // The session has expired or was closed: the next Stamp() of any new write opens another.
  void DiscardSession() {
    {
      const MonitorLock lock(monitor());
      if (writer_.session_ == session_) {
        writer_.session_ = nullptr;
      }
    }
    Finish();
  }

  // A write that was executed has restarted the TTL of its session, no earlier than at `began`.
  void RecordSuccess(Instant began) {
    const MonitorLock lock(monitor());
    if (writer_.session_ == session_) {
      writer_.refreshed_ = std::max(writer_.refreshed_, began);
    }
  }

 private:
  Monitor& monitor() const ABSL_LOCK_RETURNED(writer_.caller_.monitor()) {
    return writer_.caller_.monitor();
  }

  std::optional<Error> AllocateSequence(Caller::Call& call) {
    const Outcome<std::shared_ptr<ClientSession>> found = writer_.FindSession(call);
    if (!found.done()) {
      return found.error();
    }
    const MonitorLock lock(monitor());
    return writer_.caller_.Await(call, [&] {
      const std::optional<std::uint64_t> sequence = found.value()->Begin();
      if (sequence) {
        session_ = found.value();
        sequence_ = *sequence;
      }
      return sequence.has_value();
    });
  }

  void Finish() {
    if (session_ != nullptr) {
      const MonitorLock lock(monitor());
      std::exchange(session_, nullptr)->Finish(sequence_);
      monitor().NotifyAll();
    }
  }

  SessionWriter& writer_;
  std::shared_ptr<ClientSession> session_;
  std::uint64_t sequence_ = 0;
};

Outcome<v1::ExecuteResponse> SessionWriter::Execute(Caller::Call& call, std::string txn) {
  bool has_execute = false;
  {
    const MonitorLock lock(caller_.monitor());
    has_execute = has_execute_;
  }
  v1::ExecuteRequest request;
  if (!has_execute) {
    // Probe before opening a session: etcd has no sessions.
    auto probe = caller_.Invoke<v1::ExecuteResponse>(
        call, {kExecute, Idempotency::kReadOnly, IsUnimplemented}, request);
    if (!probe.done()) {
      return probe;
    }
  }
  request.set_txn(std::move(txn));
  auto outcome = Write<v1::ExecuteResponse>(
      call, {kExecute, Idempotency::kDeduplicated, IsUnimplemented}, std::move(request));
  const MonitorLock lock(caller_.monitor());
  has_execute_ = !outcome.Is(ErrorCause::kUnimplemented);
  return outcome;
}

std::optional<Error> SessionWriter::Write(Caller::Call& call, const Method& method,
                                          const google::protobuf::MessageLite& request,
                                          v1::Session* stamp,
                                          google::protobuf::MessageLite* response) {
  const Instant began = caller_.environment().Now();
  Ticket ticket(*this);
  const auto check_session = [&ticket](const std::optional<Error>& error) {
    if (error && error->kind == ErrorKind::kUnknownSession) {
      ticket.DiscardSession();
    }
  };
  std::optional<Error> error =
      caller_.Invoke(call, method, request, response, [&](const std::optional<Error>& last) {
        check_session(last);
        return ticket.Stamp(call, stamp);
      });
  check_session(error);
  if (!error) {
    ticket.RecordSuccess(began);
  }
  return error;
}

Outcome<std::shared_ptr<ClientSession>> SessionWriter::FindSession(Caller::Call& call) {
  {
    const MonitorLock lock(caller_.monitor());
    if (const std::optional<Error> over = caller_.Await(
            call,
            [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(caller_.monitor()) { return !is_opening_; })) {
      return *over;
    }
    // In an expired session, one lost response would make the outcome of a write unknown.
    if (session_ != nullptr &&
        caller_.environment().Now() - refreshed_ < caller_.options().session_time_to_live / 4 * 3) {
      return session_;
    }
    is_opening_ = true;
  }
  v1::OpenSessionRequest request;
  request.set_time_to_live_ms(caller_.options().session_time_to_live.ns / Milliseconds(1).ns);
  request.set_owner(caller_.options().name);
  // A session whose response was lost just expires.
  const auto opened = caller_.InvokeForwardable<v1::OpenSessionResponse>(
      call, {"/lockstep.v1.Kv/OpenSession", Idempotency::kReadOnly}, std::move(request));
  const MonitorLock lock(caller_.monitor());
  is_opening_ = false;
  caller_.monitor().NotifyAll();
  if (std::optional<Error> error = opened.error()) {
    error->text.insert(0, "cannot open a session: ");
    return *error;
  }
  session_ = std::make_shared<ClientSession>(SessionId{opened.value().session_id()});
  refreshed_ = caller_.environment().Now();
  return session_;
}

void SessionWriter::CloseSession() {
  std::shared_ptr<ClientSession> session;
  {
    const MonitorLock lock(caller_.monitor());
    session = std::exchange(session_, nullptr);
  }
  if (session == nullptr) {
    return;
  }
  std::string address = caller_.CurrentAddress().value_or("");
  v1::CloseSessionRequest request;
  request.set_session_id(session->id().value);
  request.set_forward(true);
  v1::CloseSessionResponse response;
  const CallParameters parameters{.deadline = caller_.environment().Now() + kCloseSessionTimeout};
  // Retry once: a follower redirects if the leader has changed meanwhile.
  for (int i = 0; i < 2 && !address.empty(); ++i) {
    const std::optional<Error> error =
        caller_.Send(address, "/lockstep.v1.Kv/CloseSession", request, &response, parameters);
    address = error ? error->leader_address : "";
  }
}

}  // namespace lockstep::net
