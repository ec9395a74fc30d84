#include "net/client/caller.h"

#include <google/protobuf/io/coded_stream.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "core/kv/codec.h"
#include "net/srv.h"
#include "net/status.h"

namespace lockstep::net {
namespace {

using google::protobuf::MessageLite;

constexpr Duration kTimeoutMax =
    Seconds(std::int64_t{100} * 365 * 24 * 3600);  // more overflows a clock
constexpr Duration kPollInterval = Milliseconds(50);
constexpr Duration kLookUpInterval = Seconds(1);

// The server would reject an oversized request too, but its error would leave the outcome unknown.
std::optional<Error> CheckSize(const MessageLite& request) {
  const std::size_t bytes = request.ByteSizeLong();
  if (bytes <= kRequestBytesMax) {
    return std::nullopt;
  }
  return InvalidError(absl::StrCat("the request has ", bytes, " bytes; the limit of a message is ",
                                   kRequestBytesMax),
                      ErrorCause::kRequestTooLarge);
}

// Whether the same member may accept the request later.
bool IsTemporary(ErrorKind kind) {
  return kind == ErrorKind::kOverloaded || kind == ErrorKind::kDropped ||
         kind == ErrorKind::kNotReady || kind == ErrorKind::kTooManyUnacknowledged ||
         kind == ErrorKind::kTooManySessions;
}

bool KnowsNoLeader(const Error& error) {
  return error.kind == ErrorKind::kNotLeader && error.leader == NodeId() &&
         error.leader_address.empty();
}

}  // namespace

bool ParseResponse(const std::string& bytes, MessageLite* response) {
  google::protobuf::io::CodedInputStream in(reinterpret_cast<const std::uint8_t*>(bytes.data()),
                                            static_cast<int>(bytes.size()));
  in.SetRecursionLimit(4 * kv::kCommandNestingMax);
  return response->ParseFromCodedStream(&in) && in.ConsumedEntireMessage();
}

Error MalformedResponseError() { return UnknownError("the response is malformed"); }

Caller::Call::Call(Caller& caller, const CallOptions& options, Route route)
    : caller_(caller),
      cancelled_(options.cancelled),
      backoff_(caller.options_.backoff_min),
      forwards_(route == Route::kAnyMember) {
  const Duration timeout =
      std::clamp(options.timeout.value_or(caller.options_.call_timeout), Duration(), kTimeoutMax);
  deadline_ = caller.environment_.Now() + timeout;
  // A partitioned member holds a forwarded request instead of rejecting it, so leave time to try another member.
  attempt_timeout_ = std::min(caller.options_.attempt_timeout, forwards_ ? timeout / 2 : timeout);
  const MonitorLock lock(*caller_.monitor_);
  ++caller_.calls_;
}

Caller::Call::~Call() {
  const MonitorLock lock(*caller_.monitor_);
  caller_.calls_in_flight_ -= has_slot_ ? 1 : 0;
  --caller_.calls_;
  caller_.monitor_->NotifyAll();
}

Caller::Caller(ClientOptions options, Environment* environment,
               std::shared_ptr<StreamingTransport> transport)
    : options_(std::move(options)),
      environment_(*environment),
      transport_(std::move(transport)),
      monitor_(environment->NewMonitor()),
      endpoints_(options_.endpoints),
      random_(environment->RandomNumber()) {}

std::optional<Error> Caller::Retry(Call& call, const Method& method, const Attempt& attempt,
                                   const Prepare& prepare) {
  bool maybe_done = false;  // an attempt may have taken effect
  const auto end = [&maybe_done](Error error) {
    error.certain = !maybe_done;
    return error;
  };
  std::optional<Error> error;
  while (true) {
    if (const std::optional<Error> interrupted = Admit(call)) {
      return end(*interrupted);
    }
    if (const std::optional<Error> failed =
            prepare ? prepare(std::exchange(error, std::nullopt)) : std::nullopt) {
      return end(*failed);
    }
    const std::optional<std::string> address = NextAddress(call);
    if (!address) {
      continue;
    }
    error = Try(call, method, *address, attempt);
    if (!error) {
      return std::nullopt;
    }
    maybe_done = maybe_done || (method.idempotency != Idempotency::kReadOnly && !error->certain);
    const MonitorLock lock(*monitor_);
    if (closed_ || (call.cancelled_ && call.cancelled_())) {
      return end(CheckInterrupted(call).value_or(*error));
    }
    call.last_cause_ = error->cause;
    call.last_error_ =
        absl::StrCat(*address, ": ", std::string(Name(error->kind)), ": ", error->text);
    if (error->kind == ErrorKind::kNotLeader || IsTemporary(error->kind)) {
      call.leaderless_ = KnowsNoLeader(*error) ? *address : "";
    } else if (error->kind == ErrorKind::kUnreachable && error->cause == ErrorCause::kUnspecified &&
               call.leaderless_.empty()) {
      absl::StrAppend(&call.last_error_, "; check the endpoints and the TLS settings");
    }
    const RetryAction next = ChooseRetryAction(method.idempotency, *error, maybe_done);
    if (next == RetryAction::kFail ||
        (!maybe_done && method.is_final != nullptr && method.is_final(*error))) {
      if (!error->certain) {
        endpoints_.MarkFailed(*address);
      }
      return end(*error);
    }
    if (next == RetryAction::kRetry) {
      BackOff(call);
    } else {
      FailOver(call, *address, *error);
    }
  }
}

std::optional<Error> Caller::Invoke(Call& call, const Method& method, const MessageLite& request,
                                    MessageLite* response, const Prepare& prepare) {
  if (std::optional<Error> error = CheckSize(request)) {
    return error;
  }
  return Retry(
      call, method,
      [&](const std::string& address, const CallParameters& parameters) {
        return Send(address, method.path, request, response, parameters);
      },
      prepare);
}

std::optional<Error> Caller::InvokeAt(Call& call, const std::string& address, std::string_view path,
                                      const MessageLite& request, MessageLite* response) {
  std::optional<Error> error = Admit(call);
  if (!error) {
    // There is no other member to try, so connecting may take as long as an attempt.
    const Duration connect_timeout = std::max(options_.connect_timeout, call.attempt_timeout_);
    // A scan takes as long as the store is large.
    const Instant deadline = path.ends_with("/GetUsage")
                                 ? call.deadline_
                                 : environment_.Now() + std::min(connect_timeout, kTimeoutMax / 2) +
                                       call.attempt_timeout_;
    const CallParameters parameters =
        ParametersOf(call, std::min(deadline, call.deadline_), connect_timeout);
    // Retry once if the token has expired.
    for (int i = 0; i < 2 && (i == 0 || (error && error->kind == ErrorKind::kNotReady &&
                                         error->cause == ErrorCause::kUnauthenticated));
         ++i) {
      error = Authenticate(call, address, parameters);
      if (!error && (error = Send(address, path, request, response, parameters))) {
        HandleAuthError(&*error);
      }
    }
  }
  if (error) {
    error->certain = true;
  }
  return error;
}

std::optional<Error> Caller::Send(const std::string& address, std::string_view path,
                                  const MessageLite& request, MessageLite* response,
                                  CallParameters parameters) {
  AddToken(&parameters);
  return SendWithoutToken(address, path, request, response, std::move(parameters));
}

std::optional<Error> Caller::SendWithoutToken(const std::string& address, std::string_view path,
                                              const MessageLite& request, MessageLite* response,
                                              CallParameters parameters) {
  const bool is_native = path.starts_with("/lockstep.");
  if (!is_native) {
    parameters.headers.emplace_back(kNoWaitHeader, "true");
  }
  const CallResult result =
      transport_->Call(address, path, request.SerializeAsString(), parameters);
  if (!result.status.ok()) {
    return is_native ? ErrorOf(result.status) : ErrorOfEtcd(result.status);
  }
  return ParseResponse(result.response, response) ? std::nullopt
                                                  : std::optional(MalformedResponseError());
}

std::unique_ptr<CallStream> Caller::Open(const std::string& address, std::string_view path,
                                         CallParameters parameters, bool needs_leader) {
  AddToken(&parameters);
  if (needs_leader) {
    parameters.headers.emplace_back("hasleader", "true");
  }
  return transport_->Open(address, path, parameters);
}

void Caller::Abandon(const std::string& address, Error* error) {
  HandleAuthError(error);
  const MonitorLock lock(*monitor_);
  endpoints_.MarkFailed(address);
}

std::optional<std::string> Caller::CurrentAddress() {
  const MonitorLock lock(*monitor_);
  return endpoints_.Current();
}

std::optional<Error> Caller::Await(const Call& call, const std::function<bool()>& condition) {
  while (!AwaitUntil(call, call.deadline_, condition)) {
    if (std::optional<Error> interrupted = CheckInterrupted(call)) {
      return interrupted;
    }
  }
  return std::nullopt;
}

void Caller::Close() {
  const MonitorLock lock(*monitor_);
  closed_ = true;
  monitor_->NotifyAll();
}

void Caller::AwaitCalls() {
  const MonitorLock lock(*monitor_);
  monitor_->Await(Instant::Never(),
                  [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_) { return calls_ == 0; });
}

bool Caller::AwaitUntil(const Call& call, Instant until, const std::function<bool()>& condition) {
  until = std::min(until, call.deadline_);
  while (!CheckInterrupted(call)) {
    if (condition()) {
      return true;
    }
    const Instant now = environment_.Now();
    if (now >= until) {
      break;
    }
    monitor_->Wait(call.cancelled_ ? std::min(until, now + kPollInterval) : until);
  }
  return false;
}

std::optional<Error> Caller::CheckInterrupted(const Call& call) {
  const auto interrupted = [&call](ErrorKind kind, const char* why) {
    return Error{.kind = kind,
                 .certain = true,
                 .text = call.last_error_.empty()
                             ? std::string(why)
                             : absl::StrCat(why, " (last: ", call.last_error_, ")")};
  };
  if (closed_) {
    return interrupted(ErrorKind::kClosed, "the client was closed");
  }
  if (call.cancelled_ && call.cancelled_()) {
    return interrupted(ErrorKind::kClosed, "the call was cancelled");
  }
  if (environment_.Now() >= call.deadline_) {
    Error error = interrupted(ErrorKind::kDeadline, "timed out");
    if (!call.leaderless_.empty()) {
      absl::StrAppend(&error.text, "; ", call.leaderless_,
                      " had no leader: check the quorum with 'lockstepctl doctor'");
    }
    return error;
  }
  return std::nullopt;
}

void Caller::BackOff(Call& call) {
  call.redirected_ = false;
  const Duration pause = call.backoff_ - Duration{random_.Between(0, call.backoff_.ns / 2)};
  call.backoff_ = std::min(call.backoff_ * 2, options_.backoff_max);
  AwaitUntil(call, environment_.Now() + pause, [] { return false; });
}

void Caller::FailOver(Call& call, const std::string& address, const Error& error) {
  const Instant now = environment_.Now();
  const bool names_leader = error.kind == ErrorKind::kNotLeader &&
                            error.leader_address != address && !KnowsNoLeader(error);
  if (names_leader && endpoints_.Follow(error.leader_address, now)) {
    if (!std::exchange(call.redirected_, true)) {
      return;  // follow one redirect immediately; a second one may be a loop
    }
  } else if (names_leader) {
    absl::StrAppend(&call.last_error_, ", which is unreachable");
    if (!std::exchange(call.forwards_, true)) {
      return;  // the same member may forward it
    }
    endpoints_.MarkFailed(address);
  } else if (error.kind == ErrorKind::kUnreachable) {
    endpoints_.MarkUnreachable(address, now);
  } else if (call.forwards_ || !IsTemporary(error.kind) || error.cause == ErrorCause::kNotActive) {
    endpoints_.MarkFailed(address);
  }
  BackOff(call);
}

std::optional<Error> Caller::Admit(Call& call) {
  const MonitorLock lock(*monitor_);
  if (std::optional<Error> interrupted = Await(call, [&]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_) {
        return !call.needs_slot_ || calls_in_flight_ < options_.calls_in_flight_max;
      })) {
    return interrupted;
  }
  if (std::exchange(call.needs_slot_, false)) {
    call.has_slot_ = true;
    ++calls_in_flight_;
  }
  call.forwards_ = call.forwards_ || endpoints_.NeedsForwarding(environment_.Now());
  return std::nullopt;
}

std::optional<std::string> Caller::NextAddress(Call& call) {
  if (!options_.discovery_srv.empty()) {
    LookUpMembers(call);
  }
  const MonitorLock lock(*monitor_);
  std::optional<std::string> address = endpoints_.Current();
  if (!address) {
    BackOff(call);
  }
  return address;
}

// Queries DNS if no member is known yet, or if all have failed. Keeps the known members if the query fails.
void Caller::LookUpMembers(Call& call) {
  const Instant now = environment_.Now();
  {
    const MonitorLock lock(*monitor_);
    const bool is_recent =
        endpoints_.rounds() == looked_up_in_round_ || now < looked_up_at_ + kLookUpInterval;
    if (is_looking_up_ || (endpoints_.Current() && is_recent)) {
      return;
    }
    is_looking_up_ = true;
    looked_up_at_ = now;
    looked_up_in_round_ = endpoints_.rounds();
  }
  const absl::StatusOr<std::vector<std::string>> found =
      transport_->LookUp(kClientService, options_.discovery_srv,
                         std::clamp(call.deadline_ - now, Duration(), options_.dns.timeout));
  const MonitorLock lock(*monitor_);
  is_looking_up_ = false;
  if (found.ok()) {
    endpoints_.Replace(*found);
  } else {
    call.last_error_ = std::string(found.status().message());
  }
}

std::optional<Error> Caller::Try(Call& call, const Method& method, const std::string& address,
                                 const Attempt& attempt) {
  const Instant now = environment_.Now();
  const Duration left = call.deadline_ - now;
  Duration& timeout = call.attempt_timeout_;
  // A request that must not be retried gets all the remaining time.
  const Duration granted =
      method.idempotency == Idempotency::kNotIdempotent ? left : std::min(timeout, left);
  CallParameters parameters =
      ParametersOf(call, now + granted, std::min(options_.connect_timeout, left / 2));
  std::optional<Error> error = Authenticate(call, address, parameters);
  if (!error && (error = attempt(address, std::move(parameters)))) {
    HandleAuthError(&*error);
  }
  // The server's clock, or the transport's, may end the attempt a little early.
  if (environment_.Now() - now >= timeout - timeout / 8) {
    timeout = std::min(timeout * 2, kTimeoutMax);
  }
  return error;
}

CallParameters Caller::ParametersOf(const Call& call, Instant deadline, Duration connect_timeout) {
  return {.deadline = deadline,
          .connect_deadline = environment_.Now() + std::min(connect_timeout, kTimeoutMax),
          .cancelled = [this, cancelled = call.cancelled_] {
            const MonitorLock lock(*monitor_);
            return closed_ || (cancelled && cancelled());
          }};
}

std::optional<Error> Caller::Authenticate(const Call& call, const std::string& address,
                                          const CallParameters& parameters) {
  if (options_.user.empty()) {
    return std::nullopt;
  }
  {
    const MonitorLock lock(*monitor_);
    // A login at a member that hangs must not hold up calls to others for long.
    const Instant now = environment_.Now();
    AwaitUntil(call, now + (parameters.deadline - now) / 2,
               [this]()
                   ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_) { return token_ || !is_logging_in_; });
    if (token_) {
      return std::nullopt;
    }
    is_logging_in_ = true;
  }
  etcdserverpb::AuthenticateRequest request;
  request.set_name(options_.user);
  request.set_password(options_.password);
  etcdserverpb::AuthenticateResponse response;
  std::optional<Error> error =
      SendWithoutToken(address, "/etcdserverpb.Auth/Authenticate", request, &response, parameters);
  const MonitorLock lock(*monitor_);
  is_logging_in_ = false;
  monitor_->NotifyAll();
  if (error && error->cause != ErrorCause::kAuthNotEnabled) {
    error->certain = true;  // the request itself was not sent
    return error;
  }
  token_ = response.token();
  return std::nullopt;
}

void Caller::AddToken(CallParameters* parameters) {
  if (options_.user.empty()) {
    return;
  }
  const MonitorLock lock(*monitor_);
  if (token_ && !token_->empty()) {
    parameters->headers.emplace_back("token", *token_);
  }
}

void Caller::HandleAuthError(Error* error) {
  if (error->cause == ErrorCause::kUnauthenticated && !options_.user.empty()) {
    error->kind = ErrorKind::kNotReady;
    const MonitorLock lock(*monitor_);
    token_.reset();
  }
}

}  // namespace lockstep::net
