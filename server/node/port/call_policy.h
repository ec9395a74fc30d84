// The rules by which a port serves, holds back, refuses or ends the calls of one connection. They take no lock.
// connection_policy.h has the rules that compare connections.
//
// A slow client keeps its call for as long as the member can afford it: time alone ends no call.
//
// etcd's clients resume a stream only after UNAVAILABLE or INTERNAL (docs/reference/client-recovery.md), so a temporary
// cause must never end a stream with another status. They also repeat any request after CANCELLED or
// DEADLINE_EXCEEDED, and npm's etcd3 after any reset, so a write that has succeeded must never end that way.

#ifndef LOCKSTEP_SERVER_NODE_PORT_CALL_POLICY_H_
#define LOCKSTEP_SERVER_NODE_PORT_CALL_POLICY_H_

#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "core/types.h"
#include "server/node/port/port_limits.h"
#include "server/node/rpc/call.h"

namespace lockstep::server::rpc {

// A unary request is large, or an upload, if it exceeds this flow-control window.
inline constexpr std::uint32_t kNarrowWindow = 16 << 10;

// The limits of an anonymous connection: one that has yet to present required credentials.
inline constexpr std::size_t kAnonymousMessageBytesMax = 16 << 10;
inline constexpr std::uint32_t kAnonymousStreamsMax = 128;  // its client queues further calls

// Returns the status that ends a stream for a temporary `cause`.
absl::Status Resumable(std::string_view cause);

// A call whose client has not read all responses.
struct UnreadCall {
  Duration idle;                // since the client last read
  bool is_stream = false;       // the method is a streaming one
  bool is_over_budget = false;  // it has finished, and holds memory of an exhausted budget
  bool blocks_others = false;   // other clients wait for the memory that it holds
  bool is_repeatable = true;    // see Call::is_repeatable()
  bool is_overdrawn = false;    // see MemoryLedger::IsOverdrawn()
  Duration behind = {};         // since the client last had nothing to read
};

// Returns the status with which the call must be ended now, if any. DATA_LOSS replaces the rest of the response.
std::optional<absl::StatusCode> CheckUnreadCall(const ReadTimeouts& timeouts,
                                                const UnreadCall& call);

// Limits the requests that a port passes to their methods after their credentials have failed its check.
class DeniedRequestAllowance {
 public:
  DeniedRequestAllowance() = default;
  explicit DeniedRequestAllowance(std::size_t bytes_per_second)
      : bytes_per_second_(bytes_per_second) {}

  struct Request {
    std::size_t bytes = 0;
    bool is_watch = false;
    bool is_first = false;  // no message of the call precedes it
  };
  // Returns OK, or the status that ends the call. `denial` is the error of the check.
  Status Admit(const Request& request, const Status& denial, Instant now);

 private:
  std::size_t bytes_per_second_ = 64 << 10;
  Instant renewal_;
  std::size_t bytes_left_ = 0;
};

// What the rules know of an open call. The transport keeps it, and sets the first four fields.
struct CallAccount {
  std::int32_t id = 0;  // later calls of a connection have higher ones
  bool is_stream = false;
  bool is_login = false;
  Status denial = {};  // the error of a failed credential check

  std::size_t header_bytes = 0;   // see CallPolicy::TryKeepHeaders()
  std::size_t message_bytes = 0;  // as the latest message has announced
  std::size_t receiving_bytes = 0;
  std::size_t unsent_bytes = 0;
  std::size_t finished_bytes = 0;
  std::size_t page_bytes = 0;
  bool has_exchange = false;
  bool is_large = false;    // it is an incomplete upload
  bool is_granted = false;  // the window covers its whole message
};

// The flow-control windows of a connection's calls.
class FlowControl {
 public:
  // Sets the initial window of all calls to kNarrowWindow, or back to the usual size.
  virtual void SetNarrowWindows(bool is_narrow) = 0;
  virtual void GrantWindow(std::int32_t call, std::size_t bytes) = 0;

 protected:
  ~FlowControl() = default;
};

// Belongs to one connection, and to the thread of its loop.
class CallPolicy {
 public:
  // The arguments must outlive it.
  CallPolicy(const PortLimits* limits, PortUsage* usage, FlowControl* windows)
      : limits_(*limits), usage_(*usage), windows_(*windows) {}
  // REQUIRES: all calls are closed.
  ~CallPolicy();
  CallPolicy(const CallPolicy&) = delete;
  CallPolicy& operator=(const CallPolicy&) = delete;

  // ---- Open calls

  // Counts a new call. Returns false if it must be reset with REFUSED_STREAM instead.
  bool TryOpen();
  // Charges the `bytes` by which a call's headers exceed ordinary ones, as a part of its request. One byte of input can
  // stand for a header of 4 KiB. If it returns false, the headers must be freed, and the call must end with Refusal().
  bool TryKeepHeaders(CallAccount& call, std::size_t bytes);
  // REQUIRES: DropRequest() was called, or the whole connection is closing.
  void Close(CallAccount& call);
  // Called when a streaming method has accepted the call. From then on, CallGate charges its memory.
  void BeginExchange(CallAccount& call) {
    ReleaseHeaders(call);
    call.has_exchange = true;
    ++exchanges_;
  }
  // The memory of the other open calls, without their requests and responses.
  std::size_t open_call_bytes() const { return (open_calls_ - exchanges_) * kOpenCallBytes; }

  // ---- Receiving requests

  // Called at the length prefix of each message. Clients interleave the frames of concurrent requests. If too many
  // uploads have begun, all calls get a narrow window, and only the oldest may send their rest.
  void BeginMessage(CallAccount& call, std::size_t bytes) {
    call.message_bytes = bytes;
    if (!call.is_stream && IsUpload(bytes)) {
      BeginUpload(call);
    }
  }
  // Charges received bytes. If it returns false, the call must end with Refusal().
  bool TryReceive(CallAccount& call, std::size_t bytes);
  Status Refusal(const CallAccount& call) const;
  // As TryReceive(), for the body of a JSON request.
  bool TryReceiveBody(CallAccount& call, std::size_t bytes);
  void EndMessage(CallAccount& call) {
    if (call.is_large) {
      EndUpload(call);
    }
  }
  void Release(CallAccount& call, std::size_t bytes) {
    if (bytes != 0) {
      usage_.receiving_bytes -= bytes;
      call.receiving_bytes -= bytes;
    }
  }
  // Releases all that a call has received, when it ends.
  void DropRequest(CallAccount& call) {
    Release(call, call.receiving_bytes);
    EndMessage(call);
  }
  // Whether the bytes that the call receives are not returned to its window.
  bool WithholdsWindow(const CallAccount& call) const {
    return has_narrow_windows_ && call.is_large;
  }
  // The announced size of the incomplete uploads.
  std::size_t upload_bytes() const { return upload_bytes_; }

  // ---- Serving complete unary requests

  // Returns whether the call may be served now. If not, it waits for TakeWaiting().
  bool ServesNow(const CallAccount& call) {
    if (waiting_.empty() && CanServe()) {
      return true;
    }
    waiting_.push_back(call.id);
    return false;
  }
  // Removes and returns the oldest waiting call, if it may be served now, or if `is_open(id)` is false.
  template <class IsOpen>
  std::optional<std::int32_t> TakeWaiting(const IsOpen& is_open) {
    if (waiting_.empty() || (is_open(waiting_.front()) && !CanServe())) {
      return std::nullopt;
    }
    const std::int32_t id = waiting_.front();
    waiting_.pop_front();
    return id;
  }
  // While it is true, the connection's window must not be reopened.
  bool has_waiting() const { return !waiting_.empty(); }
  // A request is in service until its method returns it, even if its call is closed before.
  void BeginServing(CallAccount& call, std::size_t request_bytes);
  void EndServing(std::size_t request_bytes);

  // ---- Sending responses

  // `bytes` of the call's responses wait for the client. No more follow if it `is_finished`.
  void SetUnsent(CallAccount& call, std::size_t bytes, bool is_finished) {
    (call.is_stream ? unsent_stream_bytes_ : unsent_unary_bytes_) +=
        bytes - std::exchange(call.unsent_bytes, bytes);
    if (is_finished && bytes != call.finished_bytes) {
      usage_.finished_bytes += bytes - std::exchange(call.finished_bytes, bytes);
    }
  }
  std::size_t unsent_bytes() const { return unsent_unary_bytes_ + unsent_stream_bytes_; }
  // Whether the client has read enough for another unary response, and for more input to its streaming calls.
  bool AcceptsResponses() const { return unsent_unary_bytes_ <= kUnsentBytesMax; }
  bool AcceptsStreamMessages(bool is_anonymous) const {
    return unsent_stream_bytes_ <= (is_anonymous ? kAnonymousUnsentBytesMax : kUnsentBytesMax);
  }
  // A page of plain HTTP, such as the metrics, counts as part of its connection until its call is closed. A connection
  // that has none may always get one, because it may be a monitor's.
  bool AcceptsPage() const;
  void KeepPage(CallAccount& call, std::size_t bytes) { page_bytes_ += call.page_bytes = bytes; }
  std::size_t page_bytes() const { return page_bytes_; }

  // ---- Clients that have stopped sending or reading

  // Whether the port is short of buffers or calls, or calls wait for this connection's share of them. Ask once for
  // all calls that are checked together. `has_blocked_streams`: some wait for AcceptsStreamMessages().
  bool AreBuffersFull(bool has_blocked_streams) const;
  // Returns OK, or the status that ends a call whose request has made no progress for `idle`.
  Status CheckIncomplete(const CallAccount& call, Duration idle, bool are_buffers_full) const;
  // Plain HTTP always times out, as over HTTP/1.1.
  bool HasRequestTimedOut(Duration idle) const { return idle > limits_.read_timeouts.over_budget; }

  struct Unread {
    Duration idle;    // since the client last read
    Duration behind;  // since it last had nothing to read
    bool is_stream = false;
    bool is_finished = false;
    bool is_page = false;  // the response is one of plain HTTP
    bool blocks_others = false;
    const Call* response = nullptr;  // of a unary call
  };
  // See CheckUnreadCall().
  std::optional<absl::StatusCode> CheckUnread(const CallAccount& call, const Unread& unread,
                                              bool are_buffers_full) const;

  // ---- Anonymous connections
  //
  // The credentials of a call are checked before its messages are read. If they are valid, the connection is no longer
  // anonymous. If not, the call is refused with the check's error. A few small messages are still passed on, so that an
  // ordinary client gets its method's own response.

  // These return a ticket that a credential check, or a page, must hold until it ends; null if too many are in use.
  std::shared_ptr<void> TakeCheckTicket() const;
  std::shared_ptr<void> TakePageTicket(std::size_t waiting_pages) const;

  struct AnonymousMessage {
    std::size_t bytes = 0;
    std::size_t metadata_bytes = 0;
    bool is_watch = false;
    bool opens_stream = false;  // it stands for the call's headers
    bool is_first = false;      // no message of the call precedes it
  };
  // Returns OK if the message may be read, or else the status that ends its call.
  Status AdmitAnonymous(const CallAccount& call, const AnonymousMessage& message,
                        DeniedRequestAllowance& allowance, Instant now) const;

 private:
  static constexpr std::size_t kOpenCallBytes = 2 << 10;
  static constexpr std::size_t kUnsentBytesMax = 16 << 20;
  static constexpr std::size_t kAnonymousUnsentBytesMax = 64 << 10;

  static bool IsUpload(std::size_t bytes) { return Prefix::kBytes + bytes > kNarrowWindow; }
  void ReleaseHeaders(CallAccount& call);
  void BeginUpload(CallAccount& call);
  void EndUpload(CallAccount& call);
  void GrantWindows();
  bool CanServe() const;

  const PortLimits& limits_;
  PortUsage& usage_;
  FlowControl& windows_;
  std::size_t open_calls_ = 0;
  std::size_t exchanges_ = 0;                     // among them
  std::map<std::int32_t, CallAccount*> uploads_;  // the incomplete ones
  std::size_t upload_bytes_ = 0;
  bool has_narrow_windows_ = false;
  std::list<std::int32_t> waiting_;
  std::size_t serving_ = 0;
  std::size_t serving_bytes_ = 0;
  std::size_t serving_upload_bytes_ = 0;
  std::size_t unsent_unary_bytes_ = 0;
  std::size_t unsent_stream_bytes_ = 0;
  std::size_t page_bytes_ = 0;
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_NODE_PORT_CALL_POLICY_H_
