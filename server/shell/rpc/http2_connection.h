// The server side of gRPC on one HTTP/2 connection, without the socket. It turns received bytes into calls, and
// completed calls into bytes to send. Malformed input can at worst close this connection.
//
// A connection belongs to one event loop of its port. CallPolicy decides which of its calls are served, held back,
// refused or ended.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_HTTP2_CONNECTION_H_
#define LOCKSTEP_SERVER_SHELL_RPC_HTTP2_CONNECTION_H_

#include <nghttp2/nghttp2.h>

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "core/types.h"
#include "net/shell/mutex.h"
#include "server/node/port/call_policy.h"
#include "server/node/rpc/call.h"
#include "server/shell/rpc/frame_filter.h"
#include "server/shell/rpc/http_api.h"

namespace lockstep::server::rpc {

// How a port identifies its clients. The functions are called on the thread of the connection's loop.
struct AnonymousOptions {
  std::function<bool()> requires_credentials = [] { return false; };
  // Completes the call with OK if its metadata proves a user, and else with the error for the method `path`.
  // Null: no method of the port needs a user.
  std::function<void(std::string_view path, std::unique_ptr<Call> call)> check = nullptr;
  // Reports connections that were closed to stay within PortLimits::anonymous_bytes_max.
  std::function<void(std::size_t connections)> on_closed = [](std::size_t) {};
};

// The options that all connections of a port share.
struct ConnectionOptions : PortLimits {
  Methods methods;
  // Renders pages that are requested over HTTP/2. Called on other threads.
  Pages pages = nullptr;
  HttpApi api = {};  // the JSON gateway
  // The initial HTTP/2 flow-control windows.
  std::uint32_t stream_window = 1 << 20;
  std::int32_t connection_window = 64 << 20;
  AnonymousOptions anonymous = {};
};

struct SharedUsage : PortUsage {
  net::Mutex mutex;
  DeniedRequestAllowance denied_requests ABSL_GUARDED_BY(mutex);
};

// Adds the state that the connections of one loop share.
struct Dependencies : ConnectionOptions {
  // Schedules Http2Connection::Wake(). Thread-safe.
  std::function<void(std::uint64_t connection, std::int32_t stream)> wake = nullptr;
  CallReturn* returns = nullptr;  // receives served calls, and passes them to Respond()
  std::shared_ptr<SharedUsage> usage = std::make_shared<SharedUsage>();
  Instant now;  // Receive() and Tick() set it too

  // IDs of connections that have new output, perhaps without any input. The port calls TakeOutput() on them and clears
  // the list.
  std::vector<std::uint64_t> pending_output;
};

class Http2Connection final : private FlowControl {
 public:
  // `id` identifies the connection when calls are routed back to it, and `peer` is the client's address. `dependencies`
  // must outlive the connection.
  Http2Connection(std::uint64_t id, std::string peer, Dependencies* dependencies);
  ~Http2Connection();

  Http2Connection(const Http2Connection&) = delete;
  Http2Connection& operator=(const Http2Connection&) = delete;

  // Sets the common name of the client's verified certificate. Call it before the first Receive().
  void SetCommonName(std::string name) {
    common_name_ = std::make_shared<const std::string>(std::move(name));
    has_credentials_ = true;
  }

  // Processes input, and dispatches the requests that it completes. If it returns false, the caller must send the rest
  // of TakeOutput() and close the connection.
  bool Receive(std::string_view bytes, Instant now);

  // Whether the port requires credentials that this client has not presented yet.
  bool is_anonymous() const;
  // Whether a credential check is in flight. Receive() only buffers input until Respond() gets the result.
  bool is_paused() const { return checking_stream_ != 0; }
  // Whether Receive() has buffered input, and should be called again even without new bytes.
  bool has_input() const { return !input_.empty() && !is_paused(); }
  // See CallPolicy::upload_bytes().
  std::size_t upload_bytes() const { return policy_.upload_bytes(); }
  // Estimates the connection's memory, in time linear in the number of streams.
  std::size_t CountBytes() const;
  // The same without requests and the responses of calls, in constant time.
  std::size_t lasting_bytes() const;

  // Queues the response of a completed call. Drops it if the client has cancelled the call.
  void Respond(std::unique_ptr<Call> call);

  // Resumes the stream `id`, for which the HTTP API has more output.
  void Wake(std::int32_t id);

  // Appends pending output to `out` until it has `max` bytes or slightly more.
  void TakeOutput(std::string* out, std::size_t max);

  // Queues an HTTP/2 PING.
  void Ping();

  // Times out calls, incomplete requests and unread responses. Returns when to call it again, unless another method is
  // called before: `now` stands for about a second later.
  Instant Tick(Instant now);

  // Sends GOAWAY and ends streaming calls. Unary calls that the client makes before it reads the GOAWAY are served.
  void Drain();

  // Whether no call is in flight and TakeOutput() has returned all responses.
  bool idle() const { return streams_.empty(); }
  // Whether the client has made a call, and is not anonymous.
  bool is_established() const;
  // Returns the response bytes that wait for the client.
  std::size_t unsent_bytes() const { return policy_.unsent_bytes(); }
  // Whether the client has acknowledged Drain() and the connection is idle.
  bool drained() const { return drain_acked_ && idle(); }

 private:
  struct Stream;
  class PageCall;
  class Callbacks;

  // Sets the time, and decays the abuse score, by which a flood of useless frames closes the connection.
  void AdvanceTo(Instant now);
  Stream* Find(std::int32_t id);
  // Returns false if too many streams are open.
  bool BeginStream(std::int32_t id);
  // Counts a header's name and value. Returns false if the request's headers are too large.
  bool CountHeader(std::int32_t id, std::size_t bytes);
  void HandleHeader(Stream& stream, std::string_view name, std::string_view value);
  void EndHeaders(Stream& stream);
  void BeginCall(Stream& stream);
  void HandleData(Stream& stream, std::string_view data);
  void HandleMessage(Stream& stream);
  void EndRequest(Stream& stream);
  bool streams_are_writable() const { return policy_.AcceptsStreamMessages(is_anonymous()); }
  // Returns `bytes` to the connection's flow-control window, as soon as no request is waiting.
  void OpenWindow(std::size_t bytes);
  void SetNarrowWindows(bool is_narrow) override;
  void GrantWindow(std::int32_t id, std::size_t bytes) override;
  void Serve(Stream& stream);
  // Dispatches the requests and stream messages that are no longer blocked. Returns false if there were none.
  bool ServeWaiting();
  void EndStream(std::int32_t id);
  // These end a call whose client has stopped reading or sending, if the policy says so.
  void EndIfUnread(Stream& stream, bool are_buffers_full);
  void EndIfIncomplete(Stream& stream, bool are_buffers_full);
  // Fails the call and returns false if the policy refuses the bytes.
  bool ChargeReceived(Stream& stream, std::size_t bytes);

  // Receive() parses its input in pieces, so that it can stop early. Returns the size of the next one; 0: stop.
  std::size_t NextPieceBytes(int pieces_taken) const;
  // Advertises the usual limit of streams, once the connection is no longer anonymous.
  void LiftStreamLimit();
  // Calls BeginCall(), now or from EndCheck().
  void CheckCredentials(Stream& stream);
  void EndCheck(Status verdict);
  // Returns OK if a message of this size may be read, or else the error to respond with.
  Status AdmitAnonymous(const Stream& stream, std::size_t bytes);

  void AppendApiBody(Stream& stream, std::string_view data);
  void ServeApi(Stream& stream);
  // Returns false if no chunk is ready.
  bool NextApiChunk(Stream& stream, int* status);

  // Lets an exchange send the response of a unary call piece by piece, as for a large range.
  void ContinueAsExchange(Stream& stream, Call& call);
  void RespondPage(Stream& stream);
  // `length` is nullopt for a streamed body.
  void RespondHttp(Stream& stream, int status, std::string_view type,
                   std::optional<std::size_t> length);
  void RespondError(Stream& stream, Status status);
  void RespondHttpError(Stream& stream, int status);
  void StartResponse(Stream& stream);
  void SubmitTrailer(const Stream& stream);
  std::size_t FillData(Stream& stream, char* to, std::size_t length, std::uint32_t* flags);

  const std::uint64_t id_;
  const std::shared_ptr<const std::string> peer_;
  std::shared_ptr<const std::string> common_name_;
  Dependencies& dependencies_;
  CallPolicy policy_{&dependencies_, dependencies_.usage.get(), this};
  Instant& now_ = dependencies_.now;
  nghttp2_session* session_ = nullptr;
  std::int64_t session_bytes_ = 0;  // allocated by nghttp2
  FrameFilter filter_;  // drops resets of unopened streams, which nghttp2 treats as fatal
  std::string input_;   // not yet passed to filter_
  bool has_credentials_ = false;
  bool limits_streams_ = false;       // to kAnonymousStreamsMax
  std::int32_t checking_stream_ = 0;  // 0 unless a credential check is in flight
  absl::flat_hash_map<std::int32_t, std::unique_ptr<Stream>> streams_;
  Stream* last_found_ = nullptr;                      // saves a lookup
  const Methods::value_type* last_method_ = nullptr;  // likewise
  Stream* current_ = nullptr;                         // the stream whose headers are being received
  RequestSource source_;  // of current_; reused, so that a gRPC call allocates nothing for it
  std::deque<std::int32_t> waiting_pages_;
  std::int32_t page_stream_ = 0;        // the stream whose page is being rendered
  std::deque<std::int32_t> unblocked_;  // exchanges for ServeWaiting() to resume
  std::size_t withheld_window_ = 0;     // bytes that OpenWindow() has yet to return
  int abuse_score_ = 0;                 // grows with useless frames and provoked resets
  Instant last_decay_;                  // when abuse_score_ last decayed
  Instant last_data_sent_;
  bool drain_acked_ = false;
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_HTTP2_CONNECTION_H_
