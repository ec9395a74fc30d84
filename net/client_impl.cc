#include "net/client_impl.h"

#include <algorithm>
#include <random>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "net/grpc/call_status.h"
#include "net/status.h"

namespace lockstep::net {
namespace {

// A gRPC call's end, which its callback reports to the thread that waits for it.
class Completion {
 public:
  void Set(grpc::Status status) {
    const std::lock_guard<std::mutex> lock(mutex_);
    status_ = std::move(status);
    ended_.notify_one();  // with the mutex: Wait() may not return, and end this, before
  }

  grpc::Status Wait() {
    std::unique_lock<std::mutex> lock(mutex_);
    ended_.wait(lock, [this] { return status_.has_value(); });
    return *status_;
  }

 private:
  std::mutex mutex_;
  std::condition_variable ended_;
  std::optional<grpc::Status> status_;
};

Error ClosedError() {
  return {.kind = ErrorKind::kClosed, .certain = true, .text = "the client was closed"};
}

Error DeadlineError() {
  return {.kind = ErrorKind::kDeadline, .certain = true, .text = "the time was over"};
}

Duration Until(std::chrono::steady_clock::time_point deadline) {
  const auto left = std::chrono::duration_cast<std::chrono::nanoseconds>(
      deadline - std::chrono::steady_clock::now());
  return {std::max<std::int64_t>(left.count(), 0)};
}

}  // namespace

Client::Impl::Impl(ClientOptions options)
    : options_(std::move(options)),
      endpoints_(options_.endpoints, options_.tls, Endpoints::kPingsOfNodes),
      random_((std::uint64_t{std::random_device()()} << 32) | std::random_device()()) {}

Client::Impl::~Impl() {
  Close();
  {
    std::unique_lock<std::mutex> lock(mutex_);
    changed_.wait(lock, [this] { return calls_ == 0; });
  }
  GiveSessionBack();
}

void Client::Impl::Close() {
  const std::lock_guard<std::mutex> lock(mutex_);
  closed_ = true;
  for (grpc::ClientContext* context : contexts_) {
    context->TryCancel();
  }
  changed_.notify_all();
  paused_.notify_all();
}

Client::Impl::Turn::Turn(Impl* impl, Clock::time_point deadline) : impl_(impl) {
  std::unique_lock<std::mutex> lock(impl_->mutex_);
  ++impl_->calls_;
  impl_->changed_.wait_until(lock, deadline, [this] {
    return impl_->closed_ || impl_->turns_ < impl_->options_.calls_in_flight_max;
  });
  taken_ = !impl_->closed_ && impl_->turns_ < impl_->options_.calls_in_flight_max &&
           Clock::now() < deadline;
  impl_->turns_ += taken_ ? 1 : 0;
}

Client::Impl::Turn::~Turn() {
  const std::lock_guard<std::mutex> lock(impl_->mutex_);
  impl_->turns_ -= taken_ ? 1 : 0;
  --impl_->calls_;
  impl_->changed_.notify_all();
}

std::optional<Error> Client::Impl::Ticket::Prepare(Call* call) {
  if (session_ == nullptr) {
    if (std::optional<Error> error = Take(call)) {
      return error;
    }
  }
  stamp_->set_id(session_->id().value);
  stamp_->set_sequence(sequence_);
  stamp_->set_acknowledged(session_->Acknowledged());
  return std::nullopt;
}

std::optional<Error> Client::Impl::Ticket::Take(Call* call) {
  std::shared_ptr<ClientSession> session;
  if (std::optional<Error> error = impl_->FindSession(call, &session)) {
    return error;
  }
  std::unique_lock<std::mutex> lock(impl_->mutex_);
  std::optional<std::uint64_t> sequence;
  impl_->changed_.wait_until(lock, call->deadline, [this, &session, &sequence] {
    if (!impl_->closed_ && !sequence) {
      sequence = session->Begin();
    }
    return impl_->closed_ || sequence.has_value();
  });
  if (!sequence) {
    return impl_->closed_ ? ClosedError() : DeadlineError();
  }
  session_ = std::move(session);
  sequence_ = *sequence;
  return std::nullopt;
}

void Client::Impl::Ticket::ForgetSession() {
  {
    const std::lock_guard<std::mutex> lock(impl_->mutex_);
    if (impl_->session_ == session_) {
      impl_->session_ = nullptr;
    }
  }
  GiveBack();
}

void Client::Impl::Ticket::GiveBack() {
  if (session_ == nullptr) {
    return;
  }
  const std::lock_guard<std::mutex> lock(impl_->mutex_);
  session_->Finish(sequence_);
  session_ = nullptr;
  impl_->changed_.notify_all();
}

std::optional<Error> Client::Impl::Attempt(const Endpoints::Node& node, const Call& call,
                                           const Start& start) {
  const Duration connect_timeout = std::min(options_.connect_timeout, Until(call.deadline));
  if (!Endpoints::Connect(node, connect_timeout, [this] { return closed(); })) {
    return Error{.kind = ErrorKind::kUnreachable, .certain = true, .text = "no connection"};
  }
  grpc::ClientContext context;
  const Duration left = Until(call.deadline);
  const Duration timeout = call.patient ? left : std::min(options_.attempt_timeout, left);
  context.set_deadline(std::chrono::system_clock::now() + std::chrono::nanoseconds(timeout.ns));
  Completion completion;
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (closed_) {
      return ClosedError();
    }
    contexts_.insert(&context);
  }
  start(&context, [&completion](grpc::Status status) { completion.Set(std::move(status)); });
  const grpc::Status status = completion.Wait();
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    contexts_.erase(&context);
  }
  if (status.ok()) {
    return std::nullopt;
  }
  return ErrorOf(CallStatusOf(status, context));
}

std::string Client::Impl::Describe(const std::string& address, const Error& error) {
  return absl::StrFormat("%s: %s: %s", address, Name(error.kind), error.text);
}

std::string Client::Impl::ReasonOf(const Error& error, const Call& call) {
  const bool own = error.kind == ErrorKind::kDeadline || error.kind == ErrorKind::kClosed;
  return own && !call.last_error.empty()
             ? absl::StrCat(error.text, " (last: ", call.last_error, ")")
             : error.text;
}

std::optional<Error> Client::Impl::CheckSize(std::size_t bytes) {
  // gRPC would refuse it on the other side, and say nothing of certainty.
  if (bytes > kRequestBytesMax) {
    return InvalidError(absl::StrFormat("the request has %u bytes; the limit of a message is %u",
                                        bytes, kRequestBytesMax));
  }
  return std::nullopt;
}

Client::Impl::Call Client::Impl::Begin(const CallOptions& options) const {
  constexpr Duration kForever =
      Seconds(std::int64_t{100} * 365 * 24 * 3600);  // more overflows a clock
  const Duration timeout =
      std::clamp(options.timeout.value_or(options_.call_timeout), Duration(), kForever);
  return {.deadline = Clock::now() + std::chrono::nanoseconds(timeout.ns),
          .backoff = options_.backoff_min};
}

bool Client::Impl::closed() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return closed_;
}

std::optional<Error> Client::Impl::Over(const Call& call) const {
  if (closed()) {
    return ClosedError();
  }
  if (Clock::now() >= call.deadline) {
    return DeadlineError();
  }
  return std::nullopt;
}

std::shared_ptr<Endpoints::Node> Client::Impl::NextNode(Call* call) {
  if (!options_.discovery_srv.empty()) {
    if (const absl::Status status = LookUpMembers(call); !status.ok()) {
      call->last_error = std::string(status.message());
    }
  }
  std::shared_ptr<Endpoints::Node> node = endpoints_.Current();
  if (node == nullptr) {
    Pause(call);
  }
  return node;
}

absl::Status Client::Impl::LookUpMembers(Call* call) {
  constexpr std::chrono::seconds kLookUpAgain(1);
  const std::unique_lock<std::timed_mutex> lock(lookup_mutex_, call->deadline);
  if (!lock.owns_lock()) {
    return absl::OkStatus();  // another call looks it up, and this one is over
  }
  const std::uint64_t rounds = endpoints_.Rounds();
  const bool known = endpoints_.Current() != nullptr;
  const auto now = Clock::now();
  if (known && (rounds == looked_up_in_round_ || now < looked_up_at_ + kLookUpAgain)) {
    return absl::OkStatus();
  }
  DnsOptions dns = options_.dns;
  dns.timeout = std::min(dns.timeout, Until(call->deadline));
  const absl::StatusOr<std::vector<std::string>> found =
      LookUpService(kClientService, options_.discovery_srv, dns);
  looked_up_at_ = now;
  looked_up_in_round_ = rounds;
  if (!found.ok()) {
    return found.status();
  }
  endpoints_.Replace(*found);
  return absl::OkStatus();
}

void Client::Impl::TryElsewhere(const Endpoints::Node& node, const Error& error, Call* call) {
  switch (error.kind) {
    case ErrorKind::kNotLeader:
      if (error.leader_address.empty() || error.leader_address == node.address) {
        endpoints_.Leave(node);
      } else if (!endpoints_.Follow(error.leader_address)) {
        absl::StrAppend(&call->last_error, ", and nobody answers there");
        endpoints_.Leave(node);
      } else if (!call->redirected) {  // at once, but not in circles
        call->redirected = true;
        return;
      }
      break;
    case ErrorKind::kUnreachable:
      endpoints_.Miss(node);
      break;
    case ErrorKind::kOverloaded:
    case ErrorKind::kDropped:
    case ErrorKind::kNotReady:
    case ErrorKind::kTooManyUnacknowledged:
    case ErrorKind::kTooManySessions:
      break;  // the right node, at the wrong time
    default:
      endpoints_.Leave(node);
  }
  Pause(call);
}

void Client::Impl::Pause(Call* call) {
  call->redirected = false;
  std::unique_lock<std::mutex> lock(mutex_);
  const std::int64_t less = random_.Between(0, call->backoff.ns / 2);
  const auto until = Clock::now() + std::chrono::nanoseconds(call->backoff.ns - less);
  call->backoff = std::min(call->backoff * 2, options_.backoff_max);
  paused_.wait_until(lock, std::min(until, call->deadline), [this] { return closed_; });
}

std::optional<Error> Client::Impl::FindSession(Call* call,
                                               std::shared_ptr<ClientSession>* session) {
  {
    std::unique_lock<std::mutex> lock(mutex_);
    const bool settled = changed_.wait_until(lock, call->deadline, [this] {
      return closed_ || session_ != nullptr || !opening_session_;
    });
    if (!settled || closed_) {
      return closed_ ? ClosedError() : DeadlineError();
    }
    if (session_ != nullptr) {
      *session = session_;
      return std::nullopt;
    }
    opening_session_ = true;
  }
  v1::OpenSessionRequest request;
  request.set_time_to_live_ms(options_.session_time_to_live.ns / Milliseconds(1).ns);
  request.set_owner(options_.name);
  // A session that was opened and whose reply was lost is left to expire: it has no effect.
  const Outcome<v1::OpenSessionResponse> opened =
      Repeat(&KvAsync::OpenSession, request, Repeated::kHasNoEffect, call, nullptr);
  const std::lock_guard<std::mutex> lock(mutex_);
  opening_session_ = false;
  changed_.notify_all();
  if (!opened.done()) {
    return Error{.kind = opened.not_done()->kind,
                 .certain = true,
                 .text = "no session: " + opened.not_done()->reason};
  }
  session_ = std::make_shared<ClientSession>(SessionId{opened.value().session_id()});
  *session = session_;
  return std::nullopt;
}

void Client::Impl::GiveSessionBack() {
  std::shared_ptr<Endpoints::Node> node = session_ == nullptr ? nullptr : endpoints_.Current();
  const auto end =
      std::chrono::system_clock::now() + std::chrono::nanoseconds(kCloseSessionTimeout.ns);
  // Twice: the node may know who leads now. A session that stays behind expires.
  for (int i = 0; i < 2 && node != nullptr; ++i) {
    if (node->channel->GetState(/*try_to_connect=*/i > 0) != GRPC_CHANNEL_READY &&
        (i == 0 || !node->channel->WaitForConnected(end))) {
      return;
    }
    grpc::ClientContext context;
    context.set_deadline(end);
    v1::CloseSessionRequest request;
    request.set_session_id(session_->id().value);
    v1::CloseSessionResponse response;
    Completion completion;
    node->kv->async()->CloseSession(
        &context, &request, &response,
        [&completion](grpc::Status status) { completion.Set(std::move(status)); });
    const grpc::Status status = completion.Wait();
    if (status.ok()) {
      return;
    }
    const std::string leader = ErrorOf(CallStatusOf(status, context)).leader_address;
    node = leader.empty() || leader == node->address ? nullptr : endpoints_.At(leader);
  }
}

}  // namespace lockstep::net
