// The interface between gRPC services and a port: the listener and threads that carry their calls. Services know nothing
// of HTTP/2. A port with several event loops has a set of methods for each, and "the port's thread" is that loop's.
//
// For a unary call, the port fills a Call with the request and passes it to the Method, which returns it with the
// response, now or later, from any thread. A streaming call is a Client and an Exchange.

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
#include "core/admission/meter.h"
#include "core/kv/auth_types.h"
#include "core/types.h"
#include "net/transport.h"
#include "server/node/base/cancel_token.h"
#include "server/node/rpc/built_memory.h"
#include "server/node/rpc/method_row.h"

namespace lockstep::server::rpc {

// gRPC's message framing. All functions are thread-safe.
//
// The protocol: https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md
//
// The prefix of each message: a compression flag, and the length in bytes.
struct Prefix {
  static constexpr std::size_t kBytes = 5;

  bool compressed = false;
  std::uint32_t length = 0;

  static Prefix Read(const std::array<char, kBytes>& bytes);
  // Writes kBytes bytes.
  void Write(char* bytes) const;
};

// These append a prefix and the uncompressed `message` to `bytes`.
void AppendMessage(const google::protobuf::MessageLite& message, std::string* bytes);
void AppendMessage(std::string_view message, std::string* bytes);

// The gRPC status of a finished call.
struct Status {
  absl::StatusCode code = absl::StatusCode::kOk;  // numbered as in gRPC
  std::string text = {};
  // An optional binary trailer. Its name ends with "-bin", and must have static storage duration.
  std::string_view detail_name = {};
  std::string detail = {};
  // The status redirects the client to another member, and does not count as a server failure.
  bool is_redirect = false;

  bool ok() const { return code == absl::StatusCode::kOk; }
};

// Cumulative call counters of one method. Thread-safe.
struct CallCounts {
  static constexpr std::size_t kRedirected = 17;  // follows gRPC's codes
  static constexpr std::size_t kCodes = kRedirected + 1;

  std::atomic<std::uint64_t> begun = 0;
  std::array<std::atomic<std::uint64_t>, kCodes> ended = {};  // by status code
  // If set, which must happen before the first call, each call holds its result until it ends.
  std::function<std::shared_ptr<void>()> start_timer = nullptr;
};

// Counts a call as begun on construction, and as ended on destruction.
class CountedCall {
 public:
  explicit CountedCall(std::shared_ptr<CallCounts> counts) : counts_(std::move(counts)) {
    ++counts_->begun;
    if (counts_->start_timer) {
      timer_ = counts_->start_timer();
    }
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
  std::shared_ptr<void> timer_;
  // If End() is never called, the client has canceled.
  std::size_t code_ = static_cast<std::size_t>(absl::StatusCode::kCancelled);
};

// The request metadata that services use.
struct CallMetadata {
  // Records a header, or ignores it if it is unknown. `name` is in lower case.
  void AddHeader(std::string_view name, std::string_view value) {
    requires_leader = requires_leader || (name == "hasleader" && value == "true");
    retries_elsewhere = retries_elsewhere || (name == net::kNoWaitHeader && value == "true");
    if (name == "user-agent") {
      resumes_from_creation = value.find("grpc-java") != std::string_view::npos ||
                              value.find("grpc-node") != std::string_view::npos;
    }
    if (name == net::kPeerProofHeader) {
      peer_proof = value;
    }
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
  // The client may be jetcd or npm's etcd3, which resume a watch from the revision of its `created` response.
  bool resumes_from_creation = false;
  std::string token = {};
  // The CN of the client's verified certificate, or null. As in etcd, the JSON gateway sets none.
  std::shared_ptr<const std::string> common_name = nullptr;
  std::string peer_proof = {};
  // Set by the peer port for a non-member that the client port would refuse.
  bool is_stranger = false;
};

class Call;
class Client;
class Exchange;

// Opens an exchange that sends the response of a unary call.
using Continuation = std::function<std::unique_ptr<Exchange>(Client* client)>;

// Receives calls that have been served. Thread-safe.
class CallReturn {
 public:
  virtual ~CallReturn() = default;
  virtual void Return(std::unique_ptr<Call> call) = 0;
};

// Routes a served call back to its stream. Only `to` interprets the IDs.
struct CallOrigin {
  CallReturn* to = nullptr;
  std::uint64_t connection = 0;
  std::int32_t stream = 0;
};

// The last fields of a response. They are encoded piece by piece as the client reads, so that a large response is never
// fully in memory.
class MessageTail {
 public:
  virtual ~MessageTail() = default;
  // Returns the number of remaining bytes.
  virtual std::size_t bytes() const = 0;
  // Appends at least one byte to `message`. REQUIRES: bytes() > 0.
  virtual void AppendPiece(std::string* message) = 0;
};

class Call {
 public:
  virtual ~Call() {
    if (counted) {
      counted->End(status);
    }
  }

  // The serialized request message.
  std::string request;
  // The client's address: "ipv4:10.0.0.1:40000" or "ipv6:%5B::1%5D:40000".
  std::shared_ptr<const std::string> peer;
  CallMetadata metadata;
  kv::Credentials credentials;  // resolved from the metadata
  Instant began;
  Instant deadline = Instant::Never();
  CancelToken cancellation;
  // Set when the call is passed to its method.
  std::optional<CountedCall> counted;
  // The transport applies backpressure while calls wait, and supports `continuation`.
  bool has_flow_control = false;
  // What CallGate has charged, until Complete().
  MemoryHold memory;
  std::shared_ptr<void> operations_memory;
  // Lasts as long as the call. A handler whose working state grows must resize it.
  BuiltMemory built;

  // The response. The message is sent only if the status is OK.
  Status status;
  std::string message;                // length-prefixed; see SetMessage()
  std::unique_ptr<MessageTail> tail;  // the rest of the message, or null
  Continuation continuation;          // if set, replaces the three fields above

  void SetMessage(const google::protobuf::MessageLite& response,
                  std::unique_ptr<MessageTail> rest = nullptr);
  // Appends the next piece of the tail to `to`, and resets `tail` after the last. REQUIRES: tail != nullptr.
  void ContinueMessage(std::string* to);

  // Encodes the method's result into `status` and `message`. Called once after Return(), and not on the thread that
  // returned the call. An override must call this too.
  virtual void Complete() {
    memory = {};
    operations_memory.reset();
  }
  // Whether Complete() is so slow that other responses must not wait for it.
  virtual bool is_slow() const { return false; }
  // Whether other clients are waiting for the memory that this response holds.
  virtual bool blocks_others() const { return built.blocks_others(); }
  // Whether the response counts against a budget that is exhausted.
  virtual bool is_over_budget() const { return false; }
  // Whether it is harmless if the client sends the request again after it has succeeded.
  virtual bool is_repeatable() const { return true; }

  // Returns a served call to its port.
  static void Return(std::unique_ptr<Call> call) {
    CallReturn* const to = call->origin.to;
    to->Return(std::move(call));
  }

  CallOrigin origin;
  std::size_t request_bytes = 0;  // for the port's accounting
};

// A service's handle to the client of a streaming call. Used only on the port's thread.
class Client {
 public:
  virtual ~Client() = default;
  // Returns the client's address, in the format of Call::peer.
  virtual const std::string& peer() const = 0;
  // Returns a request header; data() is null if it is absent. REQUIRES: called within Method::open.
  virtual std::string_view Header(std::string_view name) const = 0;
  // See CallMetadata::common_name.
  virtual std::shared_ptr<const std::string> common_name() const { return nullptr; }
  // REQUIRES: called within Method::open.
  CallMetadata Metadata() const {
    CallMetadata metadata{.common_name = common_name()};
    for (const char* const name :
         {"hasleader", net::kNoWaitHeader, "authorization", "token", "user-agent"}) {
      if (const std::string_view value = Header(name); value.data() != nullptr) {
        metadata.AddHeader(name, value);
      }
    }
    return metadata;
  }
  // Sets a response header. REQUIRES: called within Method::open.
  virtual void SetHeader(std::string_view name, std::string_view value) = 0;
  virtual void Send(const google::protobuf::MessageLite& message) = 0;
  // Sends a serialized message.
  virtual void SendBytes(std::string_view message) = 0;
  // These send a message that is too large to buffer: first its length, then parts that add up to that length, with no
  // other message in between. By default, for transports without flow control, the parts are buffered.
  virtual void BeginMessage(std::size_t bytes);
  virtual void SendPart(std::unique_ptr<MessageTail> part);
  // Whether each message is converted whole to another encoding.
  virtual bool converts_messages() const { return false; }
  // Ends the call. Later messages and later calls of Finish() are ignored.
  virtual void Finish(Status status) = 0;
  // Returns the bytes that the client has not read. Above kWritableBelowBytes, the sender should pause until
  // Exchange::OnWritable().
  virtual std::size_t waiting_bytes() const = 0;
  // Returns false if the port has released the memory of all messages. Otherwise, Exchange::OnWritable() follows when it
  // has. By default, kWritableBelowBytes count as nothing.
  virtual bool AwaitDelivery() { return waiting_bytes() > kWritableBelowBytes; }
  static constexpr std::size_t kWritableBelowBytes = 256 << 10;

  // Returns the current credentials. Services call it for each request, which keeps the token alive.
  std::function<kv::Credentials()> credentials = [] { return kv::Credentials(); };

 private:
  std::string collected_;
  std::size_t announced_bytes_ = 0;
};

// The server's handler of a streaming call. It is destroyed when either side ends the call.
class Exchange {
 public:
  virtual ~Exchange() = default;
  virtual void OnMessage(std::string message) = 0;
  // Called when the client has sent its last message.
  virtual void OnHalfClosed() = 0;
  // Called when the client has caught up after waiting_bytes() exceeded Client::kWritableBelowBytes.
  virtual void OnWritable() {}
  // If false, a transport with flow control pauses OnMessage(). It checks again when the exchange sends a message,
  // and once a second.
  virtual bool accepts_messages() const { return true; }
  // Whether other clients are waiting for the memory that the unread responses hold.
  virtual bool blocks_others() const { return false; }
};

using methods::Access;

struct Method {
  // A unary method sets `make` and `serve`. `serve` runs on the port's thread and must not block.
  std::function<std::unique_ptr<Call>()> make = nullptr;
  std::function<void(std::unique_ptr<Call>)> serve = nullptr;
  // A streaming method sets `open`, which returns null if it has refused the call with Client::Finish(). `client`
  // outlives the exchange.
  std::function<std::unique_ptr<Exchange>(Client* client)> open = nullptr;

  Access access = Access::kRoot;  // the access guard copies it from the method's row

  // A longer request is refused at its length prefix, with grpc-go's error text. If 0, the port's limit applies.
  std::size_t message_bytes_max = 0;
  // Unless 0, a longer list in a request is refused, so a transport need not translate it.
  std::uint64_t operations_max = 0;

  // Callers of the method update these counters. Copies of the method share them.
  std::shared_ptr<CallCounts> counts = std::make_shared<CallCounts>();
};

// Opens the continuation of `call`, with the call's credentials. REQUIRES: `call.continuation` is set.
std::unique_ptr<Exchange> Continue(Call& call, Client* client);

// Returns the error for a request that exceeds Method::message_bytes_max.
absl::Status MessageTooLarge(std::size_t bytes, std::size_t max);

// Fails a call that has not been passed to its method.
void Refuse(std::unique_ptr<Call> call, const Status& status);

// Methods by their paths, such as "/lockstep.v1.Kv/Put" (method_table.h).
using Methods = std::map<std::string, Method, std::less<>>;

// Returns a unary method that passes each call to `serve` as a std::unique_ptr<Kind>. `Kind` derives from Call.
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
