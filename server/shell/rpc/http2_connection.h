// gRPC on one client's HTTP/2 connection, without the socket: bytes go in and calls come out; calls
// come back and bytes go out. Whatever the bytes are, they can end this connection and do no more.
//
// A connection belongs to one thread.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_HTTP2_CONNECTION_H_
#define LOCKSTEP_SERVER_SHELL_RPC_HTTP2_CONNECTION_H_

#include <nghttp2/nghttp2.h>

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "core/types.h"
#include "server/node/rpc/call.h"
#include "server/shell/rpc/anonymous.h"
#include "server/shell/rpc/frame_filter.h"
#include "server/shell/rpc/http_api.h"
#include "server/shell/rpc/page.h"

namespace lockstep::server::rpc {

// Unary calls that a port serves at the same time, and the bytes of their requests. The busy connections get equal
// shares, each at most half and at least one call. Further requests wait, and flow control holds their client back.
struct ServedLimits {
  std::size_t calls = 20'000;
  std::size_t bytes = 256 << 20;
};

// What all connections of a port have in common.
struct Dependencies {
  Methods methods;
  // Pages for browsers and monitors, which may also ask over HTTP/2. Called on other threads.
  Pages pages = nullptr;
  HttpApi api = {};
  // Lets Http2Connection::Wake() be called. Any thread.
  std::function<void(std::uint64_t connection, std::int32_t stream)> wake = nullptr;
  CallReturn* returns = nullptr;

  // A request's message may have so many bytes.
  std::size_t message_bytes_max = 4 << 20;
  // All requests together that are being received. One always may be.
  std::size_t receiving_bytes_max = 256 << 20;
  std::size_t receiving_bytes = 0;  // now
  // Bytes of a request that a client may send before any were taken in.
  std::uint32_t stream_window = 1 << 20;
  // The same for all requests of a connection.
  std::int32_t connection_window = 64 << 20;

  ServedLimits served = {};
  std::size_t busy_connections = 0;  // that have calls being served
  std::size_t serving_bytes = 0;     // the size of those calls' requests

  // Calls and exchanges that are open, all together. A connection always may have some.
  std::size_t streams_max = 100'000;
  std::size_t streams = 0;  // now

  AnonymousPolicy anonymous = {};
  DeniedRequestAllowance denied_requests;
  // Each credential check and page of an anonymous connection holds a copy.
  std::shared_ptr<void> anonymous_ticket = std::make_shared<char>();

  // Connections by their ids whose exchanges have more to send, maybe while nothing came from the client:
  // TakeOutput() is due. For the port to empty.
  std::vector<std::uint64_t> speaking;
};

class Http2Connection {
 public:
  // `id` is the connection's name in CallOrigin, `peer` the client's in Call::peer. `dependencies`
  // must outlive the connection.
  Http2Connection(std::uint64_t id, std::string peer, Dependencies* dependencies);
  ~Http2Connection();

  Http2Connection(const Http2Connection&) = delete;
  Http2Connection& operator=(const Http2Connection&) = delete;

  // Of the client's verified certificate. Before the first bytes.
  void SetCommonName(std::string name) {
    common_name_ = std::make_shared<const std::string>(std::move(name));
    has_credentials_ = true;
  }

  // Takes in what the client has sent by `now`, and begins the calls that are whole by then. False:
  // the connection is to be closed, once what TakeOutput() still has is sent.
  bool Receive(std::string_view bytes, Instant now);

  // See anonymous.h.
  bool is_anonymous() const;
  // A call's credentials are being checked. Receive() only stores its bytes until Answer() has ended that.
  bool is_paused() const { return checked_ != 0; }
  // Receive() has stored bytes, and takes them when it is called again, also without new ones.
  bool has_input() const { return !input_.empty() && !is_paused(); }
  // The announced size of the large requests that have not arrived completely.
  std::size_t large_request_bytes() const { return large_request_bytes_; }
  // An estimate of its memory. Takes time for each stream.
  std::size_t CountBytes() const;

  // Takes back a call that was begun here. The client may have gone away from it.
  void Answer(std::unique_ptr<Call> call);

  // The API has more for this stream.
  void Wake(std::int32_t id);

  // Appends to `out` what is to be sent, until `out` has `max` bytes or a few more.
  void TakeOutput(std::string* out, std::size_t max);

  // Asks the client for a sign of life, which Receive() then gets.
  void Ping();

  // To be called about once a second: what a client does too often is counted by the second, and
  // ends the connection; a request whose rest does not come is given up, and so is an answer that
  // nobody takes.
  void Tick(Instant now);

  // Tells the client to make new calls elsewhere. Those that it has made, or makes before it reads
  // this, are served; exchanges end.
  void Drain();

  // No call is under way, and every answer has left TakeOutput().
  bool idle() const { return streams_.empty(); }
  // Idle after at least one call, and not anonymous.
  bool is_between_calls() const;
  // Of answers and messages that the client has not taken.
  std::size_t untaken_bytes() const { return untaken_answers_ + untaken_messages_; }
  // As idle() after Drain(), and the client makes no new calls here: it has said so.
  bool drained() const { return client_leaves_ && idle(); }

 private:
  struct Stream;
  class PageCall;
  class Callbacks;

  Stream* Find(std::int32_t id);
  // False if there are too many.
  bool BeginStream(std::int32_t id);
  // Of a name and a value. False if the request has too many.
  bool CountHeader(std::int32_t id, std::size_t bytes);
  void TakeHeader(Stream& stream, std::string_view name, std::string_view value);
  void EndHeaders(Stream& stream);
  void BeginCall(Stream& stream);
  void TakeData(Stream& stream, std::string_view data);
  void TakeMessage(Stream& stream);
  void EndRequest(Stream& stream);
  bool CanServe() const;
  bool has_room_for_messages() const;
  // Lets the client send so many more bytes, once none of its requests waits.
  void OpenWindow(std::size_t bytes);
  // Clients send all their requests at once, a frame of each in turn. If too many large ones have begun, all
  // streams get a narrow window, and only the oldest may send their rest.
  void BeginLargeRequest(Stream& stream);
  void EndLargeRequest(Stream& stream);
  void GrantWindows();
  void SetStreamWindow(std::uint32_t bytes);
  void Serve(Stream& stream);
  // What had to wait and need not any more: requests, and messages of exchanges. False if there was
  // none.
  bool ServeWaiting();
  void EndStream(std::int32_t id);
  // Counts bytes that wait to be served. False, and the call has ended, if there are too many.
  bool Receiving(Stream& stream, std::size_t bytes);
  void ReleaseReceived(Stream& stream, std::size_t bytes);

  // How much input to take next in one Receive(); 0: no more.
  std::size_t NextPieceBytes(int pieces_taken) const;
  // Null if too many are in use.
  std::shared_ptr<void> TakeAnonymousTicket() const;
  // Calls BeginCall(), now or from EndCheck().
  void CheckCredentials(Stream& stream);
  void EndCheck(Status verdict);
  // The error for a message of this size, or OK if it is to be read.
  Status AdmitAnonymous(const Stream& stream, std::size_t bytes);

  void TakeApiBody(Stream& stream, std::string_view data);
  void ServeApi(Stream& stream);
  // False if the API has none yet.
  bool TakeApiPart(Stream& stream, int* status);

  void Continue(Stream& stream, Call& call);
  void RespondPage(Stream& stream);
  // `length` is empty for a body in parts.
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
  nghttp2_session* session_ = nullptr;
  std::int64_t session_bytes_ = 0;
  FrameFilter filter_;
  std::string input_;  // that filter_ has not seen
  bool has_credentials_ = false;
  std::int32_t checked_ = 0;  // the stream whose credentials are being checked
  absl::flat_hash_map<std::int32_t, std::unique_ptr<Stream>> streams_;
  Stream* current_ = nullptr;         // whose headers are being received
  std::deque<std::int32_t> waiting_;  // whole requests that cannot be served yet
  std::deque<std::int32_t> waiting_pages_;
  std::int32_t page_ = 0;          // the stream whose page is being made
  std::deque<std::int32_t> held_;  // exchanges with messages that wait, but not for their client
  std::size_t serving_ = 0;        // calls that have not come back
  std::size_t serving_bytes_ = 0;  // of their requests
  std::size_t withheld_window_ = 0;
  std::map<std::int32_t, Stream*> large_requests_;  // unary ones that have not arrived whole
  std::size_t large_request_bytes_ = 0;             // by their prefixes
  bool has_narrow_windows_ = false;
  std::size_t untaken_answers_ = 0;
  std::size_t untaken_messages_ = 0;  // of exchanges
  int oddities_ = 0;                  // what a client has no need to do often
  Instant forgave_;                   // some oddities, for the time since then
  bool client_leaves_ = false;        // has answered to Drain()
  Instant now_;
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_HTTP2_CONNECTION_H_
