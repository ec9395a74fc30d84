// The client's one retry loop: it sends a request to one member after another until there is a
// response, or nothing more may be tried.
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
#include "net/client/endpoints.h"
#include "net/client/retry.h"
#include "net/environment.h"
#include "net/error.h"
#include "net/transport.h"

namespace lockstep::net {

struct Method {
  std::string_view path;
  Repeated repeated;
  // Further errors that end the call, unless an attempt may have been executed.
  bool (*is_final)(const Error&) = nullptr;
};

// As ParseFromString(), but for transactions as deep as a server accepts.
bool ParseResponse(const std::string& bytes, google::protobuf::MessageLite* response);
Error MalformedResponseError();

// An optional error is nullopt on success.
class Caller {
 public:
  enum class Route : std::uint8_t {
    kLeader,     // follows redirects, and asks for forwarding only if they lead nowhere
    kAnyMember,  // stays with the known endpoints, which forward
  };

  // One call of the user, with all its requests and their attempts. ~Client() waits for its end.
  class Call {
   public:
    Call(Caller& caller, const CallOptions& options, Route route);
    ~Call();
    Call(const Call&) = delete;
    Call& operator=(const Call&) = delete;

    // Whether the next attempt should ask a follower to forward it.
    bool forwards() const { return forwards_; }
    // It does not count towards calls_in_flight_max.
    void SkipQueue() { needs_turn_ = false; }

   private:
    friend class Caller;

    Caller& caller_;
    const std::function<bool()> cancelled_;
    Instant deadline_;
    Duration attempt_timeout_;
    Duration backoff_;
    bool forwards_;
    bool redirected_ = false;  // since the last pause
    bool needs_turn_ = true;
    bool has_turn_ = false;
    // For the error's text.
    std::string last_error_;
    std::string leaderless_;  // the member that refused last, if it knew no leader
  };

  // Makes a request ready for the next attempt, given the error of the last one, if any. An error ends
  // the call.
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
  // One attempt of a read at a given member.
  std::optional<Error> InvokeAt(Call& call, const std::string& address, std::string_view path,
                                const google::protobuf::MessageLite& request,
                                google::protobuf::MessageLite* response);
  // One attempt, which also works after Close().
  std::optional<Error> Send(const std::string& address, std::string_view path,
                            const google::protobuf::MessageLite& request,
                            google::protobuf::MessageLite* response, CallParameters parameters);

  // A stream of etcd's API. With `needs_leader`, a member without a leader ends it.
  std::unique_ptr<CallStream> Open(const std::string& address, std::string_view path,
                                   CallParameters parameters, bool needs_leader);
  // A stream that outlived its call has failed: the next call goes to another member. The error becomes a
  // temporary one if a new login may help.
  void Abandon(const std::string& address, Error* error);
  std::optional<std::string> CurrentAddress();

  // For state that calls wait for. Close() notifies it.
  Monitor& monitor() { return *monitor_; }
  // Waits for `condition`, or fails once the call is over. REQUIRES: the caller holds monitor().
  std::optional<Error> Await(const Call& call, const std::function<bool()>& condition);

  void Close();
  void AwaitCalls();

 private:
  // These four require monitor_.
  // False if the call is over, or `until` has passed, before `condition` holds.
  bool AwaitUntil(const Call& call, Instant until, const std::function<bool()>& condition);
  std::optional<Error> Over(const Call& call);
  void Pause(Call& call);
  // Chooses the member for the next attempt, and pauses unless there is reason to hurry.
  void TryElsewhere(Call& call, const std::string& address, const Error& error);

  // Takes one of calls_in_flight_max, and fails if the call is over.
  std::optional<Error> Admit(Call& call);
  // Nullopt, after a pause, if DNS has not named any member yet.
  std::optional<std::string> NextAddress(Call& call);
  void LookUpMembers(Call& call);
  std::optional<Error> Try(Call& call, const Method& method, const std::string& address,
                           const Attempt& attempt);
  CallParameters ParametersOf(const Call& call, Instant deadline, Duration connect_timeout);
  // Logs in, unless the client has a token. Concurrent calls share one login.
  std::optional<Error> Authenticate(const Call& call, const std::string& address,
                                    const CallParameters& parameters);
  std::optional<Error> SendAsIs(const std::string& address, std::string_view path,
                                const google::protobuf::MessageLite& request,
                                google::protobuf::MessageLite* response, CallParameters parameters);
  void AddToken(CallParameters* parameters);
  // If a new login may help with the error, drops the token and makes the error a temporary one.
  void NoteAuthError(Error* error);

  const ClientOptions options_;
  Environment& environment_;
  const std::shared_ptr<StreamingTransport> transport_;

  const std::unique_ptr<Monitor> monitor_;  // guards all below
  Endpoints endpoints_;
  Random random_;
  bool closed_ = false;
  std::uint64_t calls_ = 0;  // in flight, or waiting for their turn
  std::uint64_t turns_ = 0;  // in flight
  // Of options_.user. Nullopt: to be requested. Empty: authentication is not enabled.
  std::optional<std::string> token_;
  bool is_logging_in_ = false;
  bool is_looking_up_ = false;
  Instant looked_up_at_;
  std::uint64_t looked_up_in_round_ = 0;
};

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_CLIENT_CALLER_H_
