// The client's retry loop. It sends a request to one member after another until a member responds or no further attempt
// is allowed.
//
// Thread-safe.

#ifndef LOCKSTEP_NET_CLIENT_CALLER_H_
#define LOCKSTEP_NET_CLIENT_CALLER_H_

#include <google/protobuf/message_lite.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "core/random.h"
#include "core/types.h"
#include "net/client.h"
#include "net/client/retry.h"
#include "net/environment.h"
#include "net/error.h"
#include "net/transport.h"

namespace lockstep::net {

struct Method {
  std::string_view path;
  Idempotency idempotency;
  // Selects additional errors that are not retried, unless an attempt may have been executed.
  bool (*is_final)(const Error&) = nullptr;
};

// Like ParseFromString(), but allows transactions to be nested as deeply as a server does.
bool ParseResponse(const std::string& bytes, google::protobuf::MessageLite* response);
Error MalformedResponseError();

// Methods that return an optional error return nullopt on success.
class Caller {
 public:
  enum class Route : std::uint8_t {
    kLeader,     // follows redirects, and requests forwarding only if the leader is unreachable
    kAnyMember,  // stays with the known endpoints, which forward
  };

  // One API call, with all its requests and retries. ~Client() waits until every Call is destroyed.
  class Call {
   public:
    Call(Caller& caller, const CallOptions& options, Route route);
    ~Call();
    Call(const Call&) = delete;
    Call& operator=(const Call&) = delete;

    // Whether the next attempt should ask a follower to forward the request.
    bool forwards() const { return forwards_; }
    // The cause of the last failed attempt.
    ErrorCause last_cause() const { return last_cause_; }
    // Exempts the call from calls_in_flight_max.
    void SkipQueue() { needs_slot_ = false; }

   private:
    friend class Caller;

    Caller& caller_;
    const std::function<bool()> cancelled_;
    Instant deadline_;
    Duration attempt_timeout_;
    Duration backoff_;
    bool forwards_;
    bool redirected_ = false;  // since the last pause
    bool needs_slot_ = true;
    bool has_slot_ = false;
    ErrorCause last_cause_ = ErrorCause::kUnspecified;
    // These two are used in the error message.
    std::string last_error_;
    std::string leaderless_;  // the member that refused last, if it knew no leader
  };

  // Updates the request before each attempt, given the previous error, if any. A returned error fails the call.
  using Prepare = std::function<std::optional<Error>(const std::optional<Error>& last)>;
  using Attempt =
      std::function<std::optional<Error>(const std::string& address, CallParameters parameters)>;

  // REQUIRES: the options are valid.
  Caller(ClientOptions options, Environment* environment,
         std::shared_ptr<StreamingTransport> transport);

  const ClientOptions& options() const { return options_; }
  Environment& environment() const { return environment_; }

  // Makes attempts until one succeeds. The error is certain if none of them can have had an effect.
  std::optional<Error> Retry(Call& call, const Method& method, const Attempt& attempt,
                             const Prepare& prepare = nullptr);

  // Retry() for a unary method. `prepare` may change the request.
  std::optional<Error> Invoke(Call& call, const Method& method,
                              const google::protobuf::MessageLite& request,
                              google::protobuf::MessageLite* response,
                              const Prepare& prepare = nullptr);
  template <class Response>
  Outcome<Response> Invoke(Call& call, const Method& method,
                           const google::protobuf::MessageLite& request,
                           const Prepare& prepare = nullptr) {
    Response response;
    if (const std::optional<Error> error = Invoke(call, method, request, &response, prepare)) {
      return *error;
    }
    return response;
  }
  // Invoke() for a request with a `forward` field, which is set for each attempt.
  template <class Response, class Request>
  Outcome<Response> InvokeForwardable(Call& call, const Method& method, Request request) {
    return Invoke<Response>(call, method, request, [&](const std::optional<Error>&) {
      request.set_forward(call.forwards());
      return std::nullopt;
    });
  }

  // Sends a read to the member at `address`, without trying other members.
  std::optional<Error> InvokeAt(Call& call, const std::string& address, std::string_view path,
                                const google::protobuf::MessageLite& request,
                                google::protobuf::MessageLite* response);
  // Makes a single attempt. Also works after Close().
  std::optional<Error> Send(const std::string& address, std::string_view path,
                            const google::protobuf::MessageLite& request,
                            google::protobuf::MessageLite* response, CallParameters parameters);

  // Opens a stream of etcd's API. With `needs_leader`, the member closes the stream when it has no leader.
  std::unique_ptr<CallStream> Open(const std::string& address, std::string_view path,
                                   CallParameters parameters, bool needs_leader);
  // Reports that a stream failed after its Call had finished, so that the next call goes to another member. Makes
  // `error` temporary if a new login may help.
  void Abandon(const std::string& address, Error* error);
  std::optional<std::string> CurrentAddress();

  // Guards any state that calls wait for. Close() wakes all waiters.
  Monitor& monitor() ABSL_LOCK_RETURNED(monitor_) { return *monitor_; }
  // Waits for `condition`. Fails if the call times out or is cancelled.
  std::optional<Error> Await(const Call& call, const std::function<bool()>& condition)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_);

  void Close();
  void AwaitCalls();

 private:
  // Returns false if the call is interrupted, or `until` passes, before `condition` holds.
  bool AwaitUntil(const Call& call, Instant until, const std::function<bool()>& condition)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_);
  std::optional<Error> CheckInterrupted(const Call& call) ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_);
  void BackOff(Call& call) ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_);
  // Chooses the member for the next attempt. Backs off, except on a first redirect or a switch to forwarding.
  void FailOver(Call& call, const std::string& address, const Error& error)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_);

  // Waits for one of the calls_in_flight_max slots. Fails if the call times out or is cancelled.
  std::optional<Error> Admit(Call& call);
  // Returns nullopt, after a backoff, if DNS has not returned any member yet.
  std::optional<std::string> NextAddress(Call& call);
  void LookUpMembers(Call& call);
  std::optional<Error> Try(Call& call, const Method& method, const std::string& address,
                           const Attempt& attempt);
  CallParameters ParametersOf(const Call& call, Instant deadline, Duration connect_timeout);
  // Logs in, unless the client has a token. Concurrent calls share one login.
  std::optional<Error> Authenticate(const Call& call, const std::string& address,
                                    const CallParameters& parameters);
  std::optional<Error> SendWithoutToken(const std::string& address, std::string_view path,
                                        const google::protobuf::MessageLite& request,
                                        google::protobuf::MessageLite* response,
                                        CallParameters parameters);
  void AddToken(CallParameters* parameters);
  // If a new login may help with the error, drops the token and makes the error a temporary one.
  void HandleAuthError(Error* error);

  const ClientOptions options_;
  Environment& environment_;
  const std::shared_ptr<StreamingTransport> transport_;

  const std::unique_ptr<Monitor> monitor_;
  Endpoints endpoints_ ABSL_GUARDED_BY(monitor_);
  Random random_ ABSL_GUARDED_BY(monitor_);
  bool closed_ ABSL_GUARDED_BY(monitor_) = false;
  std::uint64_t calls_ ABSL_GUARDED_BY(monitor_) = 0;  // in flight, or waiting for a slot
  std::uint64_t calls_in_flight_ ABSL_GUARDED_BY(monitor_) = 0;
  // The auth token of options_.user. Nullopt if a login is needed; empty if authentication is disabled.
  std::optional<std::string> token_ ABSL_GUARDED_BY(monitor_);
  bool is_logging_in_ ABSL_GUARDED_BY(monitor_) = false;
  bool is_looking_up_ ABSL_GUARDED_BY(monitor_) = false;
  Instant looked_up_at_ ABSL_GUARDED_BY(monitor_);
  // endpoints_.rounds() at the last DNS lookup. A round ends when all known members have failed.
  std::uint64_t looked_up_in_round_ ABSL_GUARDED_BY(monitor_) = 0;
};

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_CLIENT_CALLER_H_
