// What a service is told of a call, and how it answers. Services know nothing of HTTP/2.
//
// A unary call is an object that goes round: the port (server/shell/rpc/port.h) fills it with the request
// and gives it to its method, which gives it back with the answer, now or later, from any thread.

#ifndef LOCKSTEP_SERVER_NODE_RPC_CALL_H_
#define LOCKSTEP_SERVER_NODE_RPC_CALL_H_

#include <google/protobuf/message_lite.h>

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "core/kv/auth_types.h"
#include "core/types.h"
#include "net/transport.h"
#include "server/node/base/cancel_token.h"

namespace lockstep::server::rpc {

// How a call ends, as the client is told.
struct Status {
  absl::StatusCode code = absl::StatusCode::kOk;  // has gRPC's numbers
  std::string text = {};
  // A header whose name ends with "-bin" and that goes with the status; none if the name is empty.
  // The name must live as long as the program.
  std::string_view detail_name = {};
  std::string detail = {};
  // It names the member to ask instead, so it is no failure of the server.
  bool is_redirect = false;

  bool ok() const { return code == absl::StatusCode::kOk; }
};

// Calls of one method, ever. Thread-safe.
struct CallCounts {
  static constexpr std::size_t kRedirected = 17;  // follows gRPC's codes
  static constexpr std::size_t kCodes = kRedirected + 1;

  std::atomic<std::uint64_t> begun = 0;
  std::array<std::atomic<std::uint64_t>, kCodes> ended = {};  // by the numbers of their codes
};

// Counts a call from its construction, and how it ended with its destruction.
class CountedCall {
 public:
  explicit CountedCall(std::shared_ptr<CallCounts> counts) : counts_(std::move(counts)) {
    ++counts_->begun;
  }
  ~CountedCall() {
    if (counts_ != nullptr) {
      ++counts_->ended[code_];
    }
  }
  CountedCall(CountedCall&&) = default;
  CountedCall(const CountedCall&) = delete;
  CountedCall& operator=(const CountedCall&) = delete;

  void End(const Status& status) {
    code_ = status.is_redirect ? CallCounts::kRedirected : static_cast<std::size_t>(status.code);
  }

 private:
  std::shared_ptr<CallCounts> counts_;
  // Without End(), the client has left.
  std::size_t code_ = static_cast<std::size_t>(absl::StatusCode::kCancelled);
};

// The metadata of a call that services look at.
struct CallMetadata {
  // Takes one header, by its name in lower case. Ignores unknown ones.
  void Take(std::string_view name, std::string_view value) {
    requires_leader = requires_leader || (name == "hasleader" && value == "true");
    retries_elsewhere = retries_elsewhere || (name == net::kNoWaitHeader && value == "true");
    if (name == "token" || (name == "authorization" && token.empty())) {
      constexpr std::string_view kScheme = "Bearer ";
      token = value.substr(value.starts_with(kScheme) ? kScheme.size() : 0);
      if (token.empty()) {
        token = "-";  // invalid rather than absent, so that the client logs in
      }
    }
  }
  // Whether the call is held during an election.
  bool waits_for_leader() const { return !requires_leader && !retries_elsewhere; }

  bool requires_leader = false;  // Go's WithRequireLeader()
  bool retries_elsewhere = false;
  std::string token = {};
  // Of the client's certificate, if the port has verified one. The JSON gateway sets none, as etcd's.
  std::shared_ptr<const std::string> common_name = nullptr;
};

class Call;
class Client;
class Exchange;

// Opens an exchange that sends the response of a unary call.
using Continuation = std::function<std::unique_ptr<Exchange>(Client* client)>;

// Who takes calls back that were served. Thread-safe.
class CallReturn {
 public:
  virtual ~CallReturn() = default;
  virtual void Return(std::unique_ptr<Call> call) = 0;
};

// Where a call belongs, for whoever takes it back. Means nothing to others.
struct CallOrigin {
  CallReturn* to = nullptr;
  std::uint64_t connection = 0;
  std::int32_t stream = 0;
};

// The last fields of an answer. They are encoded piece by piece as the client takes them, so that a
// large answer is never in memory whole.
class MessageTail {
 public:
  virtual ~MessageTail() = default;
  // How many bytes are still to come.
  virtual std::size_t bytes() const = 0;
  // Adds at least one of them to `message`. REQUIRES: bytes() > 0.
  virtual void AppendPiece(std::string* message) = 0;
};

class Call {
 public:
  virtual ~Call() {
    if (counted) {
      counted->End(status);
    }
  }

  // What the client has sent: a protobuf message.
  std::string request;
  // Where the client is: "ipv4:10.0.0.1:40000" or "ipv6:%5B::1%5D:40000".
  std::shared_ptr<const std::string> peer;
  CallMetadata metadata;
  kv::Credentials credentials;  // what the metadata proves
  Instant began;
  Instant deadline = Instant::Never();
  CancelToken cancellation;
  // From when it is served.
  std::optional<CountedCall> counted;
  // The transport holds its client back while calls wait, and accepts a `continuation`.
  bool has_flow_control = false;

  // What the client gets: a message if the status is OK, and the status alone otherwise.
  Status status;
  std::string message;                // with its prefix, as SetMessage() makes it
  std::unique_ptr<MessageTail> tail;  // of the message; null if that is whole
  Continuation continuation;          // in place of all three, if it is set

  // Takes the place of a call of another kind.
  void TakeRequestOf(Call& other);

  void SetMessage(const google::protobuf::MessageLite& answer,
                  std::unique_ptr<MessageTail> rest = nullptr);
  // Adds the next piece of the tail to `to`, and drops the tail after its last. REQUIRES: there is one.
  void ContinueMessage(std::string* to);

  // Makes `status` and `message` of what the method has left in the object. Called once after the
  // call was returned, and not on the thread that returned it.
  virtual void Complete() {}
  // Whether Complete() takes so long that other answers must not wait for it.
  virtual bool takes_long() const { return false; }
  // Whether other clients wait for the memory of its response.
  virtual bool blocks_others() const { return false; }

  // Gives the call back to where it came from.
  static void Return(std::unique_ptr<Call> call) {
    CallReturn* const to = call->origin.to;
    to->Return(std::move(call));
  }

  CallOrigin origin;
  std::size_t request_bytes = 0;  // for whoever takes it back
};

// The client's side of a call in which both sides send any number of messages. Everything here
// happens on the port's thread.
class Client {
 public:
  virtual ~Client() = default;
  // Where it is, as Call::peer says it.
  virtual const std::string& peer() const = 0;
  // A request header; its data() is null if there is none. REQUIRES: the exchange is being opened.
  virtual std::string_view Header(std::string_view name) const = 0;
  // As CallMetadata::common_name.
  virtual std::shared_ptr<const std::string> common_name() const { return nullptr; }
  // REQUIRES: the exchange is being opened.
  CallMetadata Metadata() const {
    CallMetadata metadata{.common_name = common_name()};
    for (const char* const name : {"hasleader", net::kNoWaitHeader, "authorization", "token"}) {
      if (const std::string_view value = Header(name); value.data() != nullptr) {
        metadata.Take(name, value);
      }
    }
    return metadata;
  }
  // Goes out before the first message. REQUIRES: the exchange is being opened.
  virtual void SetHeader(std::string_view name, std::string_view value) = 0;
  virtual void Send(const google::protobuf::MessageLite& message) = 0;
  // The same for the bytes of one.
  virtual void SendBytes(std::string_view message) = 0;
  // A message that is too large to be in memory: its length, and then parts with that many bytes in all, before
  // any other message. A transport without flow control collects the parts.
  virtual void BeginMessage(std::size_t bytes);
  virtual void SendPart(std::unique_ptr<MessageTail> part);
  // Ends the call. Nothing is sent after that; of several ends the first counts.
  virtual void Finish(Status status) = 0;
  // What the client has not taken yet: whoever can wait with more should, once it is more than
  // kWritableBelowBytes. Exchange::OnWritable() follows.
  virtual std::size_t waiting_bytes() const = 0;
  static constexpr std::size_t kWritableBelowBytes = 256 << 10;
  // From now on, the call is reset if its client reads nothing for this long. 0: never. gRPC's transport implements it.
  virtual void SetReadTimeout(Duration /*timeout*/) {}

  // What its metadata proves now. A service asks for each request, which keeps a token alive.
  std::function<kv::Credentials()> credentials = [] { return kv::Credentials(); };

 private:
  std::string collected_;
  std::size_t announced_bytes_ = 0;
};

// The server's side of it. Destroyed when the call is over, whoever ended it.
class Exchange {
 public:
  virtual ~Exchange() = default;
  virtual void OnMessage(std::string message) = 0;
  // The client sends no more.
  virtual void OnHalfClosed() = 0;
  // More than Client::kWritableBelowBytes waited for the client, and it has taken enough of them.
  virtual void OnWritable() {}
  // False: a transport with flow control passes no message on until the exchange has sent one, and this is true.
  virtual bool takes_more() const { return true; }
};

struct Method {
  // A unary method has these two...
  std::function<std::unique_ptr<Call>()> make = nullptr;
  std::function<void(std::unique_ptr<Call>)> serve =
      nullptr;  // on the port's thread; must not block
  // ... and one with streams of messages this one. `client` lives longer than the exchange. Null: the
  // call was refused, with Client::Finish().
  std::function<std::unique_ptr<Exchange>(Client* client)> open = nullptr;

  // A longer request is refused from its length prefix, in the words of gRPC for Go. 0: the port's limit applies.
  std::size_t message_bytes_max = 0;

  // Whoever calls the method counts that here, and so do those who call a copy of it.
  std::shared_ptr<CallCounts> counts = std::make_shared<CallCounts>();
};

// Opens the continuation of `call`, with the call's credentials. REQUIRES: it has one.
std::unique_ptr<Exchange> Continue(Call& call, Client* client);

// For a request beyond Method::message_bytes_max.
absl::Status MessageTooLarge(std::size_t bytes, std::size_t max);

// Ends a call that its method has not seen.
void Refuse(std::unique_ptr<Call> call, const Status& status);

// Methods by their paths, such as "/lockstep.v1.Kv/Put".
using Methods = std::map<std::string, Method, std::less<>>;

// A unary method whose calls are of type `Kind`, which `serve` takes as a std::unique_ptr<Kind>.
template <class Kind, class Serve>
Method Unary(Serve serve) {
  return {.make = [] { return std::make_unique<Kind>(); },
          .serve =
              [serve = std::move(serve)](std::unique_ptr<Call> call) {
                serve(std::unique_ptr<Kind>(static_cast<Kind*>(call.release())));
              },
          .open = nullptr};
}

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_NODE_RPC_CALL_H_
