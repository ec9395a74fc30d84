// The per-stream state of Http2Connection. Internal to its implementation.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_HTTP2_STREAM_H_
#define LOCKSTEP_SERVER_SHELL_RPC_HTTP2_STREAM_H_

#include <algorithm>
#include <array>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/node/rpc/call.h"
#include "server/node/rpc/method_table.h"
#include "server/shell/rpc/http2_connection.h"

namespace lockstep::server::rpc {

// A streaming call gets no more input while it has this many unsent bytes.
inline constexpr std::size_t kUnsentPerStreamMax = Client::kWritableBelowBytes;

inline constexpr std::string_view kLoginMethod = methods::kAuthenticate.path;
// The pseudo stream ID under which the result of a credential check returns.
inline constexpr std::int32_t kCheckOrigin = -1;

// Renders a page as a slow call, on a worker instead of the I/O thread.
class Http2Connection::PageCall final : public Call {
 public:
  PageCall(const Pages* pages, std::string path) : pages_(*pages), path_(std::move(path)) {}
  void Complete() override { page = pages_(path_); }
  bool is_slow() const override { return true; }

  std::optional<Page> page;
  std::shared_ptr<void> ticket;  // counts against the limit of anonymous calls

 private:
  const Pages& pages_;
  const std::string path_;
};

struct Http2Connection::Stream final : public Client {
  // REQUIRES: CallPolicy::TryOpen() has admitted it.
  Stream(Http2Connection* owner, std::int32_t number) : connection(*owner), id(number) {}
  ~Stream() override { connection.policy_.Close(account); }

  void Send(const google::protobuf::MessageLite& next) override { SendOne(next); }
  void SendBytes(std::string_view next) override { SendOne(next); }
  void BeginMessage(std::size_t bytes) override {
    if (finished) {
      return;
    }
    std::string& to = OutputBuffer();
    to.append(Prefix::kBytes, '\0');
    Prefix{.compressed = false, .length = static_cast<std::uint32_t>(bytes)}.Write(
        to.data() + to.size() - Prefix::kBytes);
    unencoded_bytes += parts.empty() ? 0 : Prefix::kBytes;
  }
  void SendPart(std::unique_ptr<MessageTail> part) override {
    if (finished) {
      return;
    }
    unencoded_bytes += part->bytes();
    parts.push_back({std::move(part), {}});
    Refill();
    OnOutputAdded();
  }
  void Finish(Status end) override {
    if (finished) {
      return;
    }
    status = std::move(end);
    finished = true;
    ignores_input = true;
    if (counted_call) {
      counted_call->End(status);
    }
    CountUnsent();
    // Restart the stall timeout: the stream may have been idle for long.
    last_progress = connection.now_;
    Resume();
  }
  std::size_t waiting_bytes() const override { return out.size() - sent + unencoded_bytes; }
  bool AwaitDelivery() override {
    awaits_delivery = waiting_bytes() > 0;
    awaits_writable = awaits_writable || awaits_delivery;
    return awaits_delivery;
  }
  bool is_writable() const { return awaits_writable && !(awaits_delivery && waiting_bytes() > 0); }
  const std::string& peer() const override { return *connection.peer_; }
  std::shared_ptr<const std::string> common_name() const override {
    return connection.common_name_;
  }
  std::string_view Header(std::string_view name) const override {
    const auto found = std::find_if(headers.begin(), headers.end(),
                                    [name](const auto& header) { return header.first == name; });
    return found == headers.end() ? std::string_view() : found->second;
  }
  void SetHeader(std::string_view name, std::string_view value) override {
    response_headers.emplace_back(name, value);
  }

  template <class Message>
  void SendOne(const Message& next) {
    if (finished) {
      return;
    }
    std::string& to = OutputBuffer();
    const std::size_t before = to.size();
    AppendMessage(next, &to);
    unencoded_bytes += parts.empty() ? 0 : to.size() - before;
    OnOutputAdded();
  }
  // Returns the buffer to which response bytes are appended.
  std::string& OutputBuffer() {
    // A slow client never drains `out`. Erase the sent prefix once it is as large as the rest, to amortize the move.
    if (sent >= out.size() - sent) {
      out.erase(0, std::exchange(sent, 0));
    }
    return parts.empty() ? out : parts.back().after;
  }
  void OnOutputAdded() {
    CountUnsent();
    awaits_writable = awaits_writable || waiting_bytes() > kUnsentPerStreamMax;
    Resume();
    // The exchange may accept input again. Without a window, no write would notice that.
    if (!buffered_input.empty() && !is_queued) {
      QueueIfUnblocked();
      if (is_queued) {
        connection.dependencies_.pending_output.push_back(connection.id_);
      }
    }
  }
  // Encodes the next piece once `out` is sent.
  void Refill() {
    while (sent == out.size() && !parts.empty()) {
      out.clear();
      sent = 0;
      if (Part& part = parts.front(); part.tail->bytes() > 0) {
        part.tail->AppendPiece(&out);
      } else {
        out = std::move(part.after);
        parts.pop_front();
      }
      unencoded_bytes -= out.size();
    }
  }

  bool is_exchange() const { return account.is_stream; }
  // Returns the header bytes beyond those of an ordinary call.
  std::size_t metadata_bytes() const {
    return header_bytes - std::min<std::size_t>(header_bytes, 1024);
  }
  // Frees all that was kept of the request's headers. Assigning an empty value would keep the capacity.
  void DropHeaders() {
    std::exchange(headers, {});
    std::exchange(metadata, {});
    std::exchange(origin, {});
    api_request.reset();
  }
  // A unary call whose response an exchange sends.
  bool is_continued() const { return exchange != nullptr && !is_exchange(); }
  // Call it after each change of `out` or `sent`. The tail of a unary call counts against answers-bytes-max instead, so
  // that one large list does not hold back all other calls of its connection.
  void CountUnsent() {
    connection.policy_.SetUnsent(account, waiting_bytes() - (call != nullptr ? unencoded_bytes : 0),
                                 finished);
  }
  bool must_wait() const {
    return !buffered_input.empty() || waiting_bytes() > kUnsentPerStreamMax ||
           !connection.streams_are_writable() || is_busy();
  }
  bool blocks_others() const {
    return (exchange != nullptr && exchange->blocks_others()) ||
           (finished && call != nullptr && call->blocks_others()) ||
           (api_response != nullptr && api_response->blocks_others());
  }
  // Whether it waits for its client to send or to read, or for its exchange to accept input.
  bool may_stall() const {
    return waiting_bytes() > 0 || awaits_writable || !buffered_input.empty() ||
           (!half_closed && (exchange == nullptr || prefix_size != 0));
  }
  bool is_busy() const { return exchange != nullptr && !exchange->accepts_messages(); }
  bool has_acceptable_input() const { return !buffered_input.empty() && !is_busy(); }
  // Queues an exchange that has buffered input or awaits OnWritable(), once its client has read enough.
  // A busy exchange gets OnWritable() too, because it may be waiting for that.
  void QueueIfUnblocked() {
    if ((has_acceptable_input() || is_writable()) && !is_queued &&
        waiting_bytes() <= kUnsentPerStreamMax) {
      is_queued = true;
      connection.unblocked_.push_back(id);
    }
  }

  void Resume() {
    if (deferred) {
      deferred = false;
      last_progress = unread_since = connection.now_;  // the client had nothing to read until now
      nghttp2_session_resume_data(connection.session_, id);
      connection.dependencies_.pending_output.push_back(connection.id_);
    }
  }

  Http2Connection& connection;
  const std::int32_t id;
  CallAccount account{.id = id};

  // The request's headers.
  std::size_t header_bytes = 0;
  enum class Verb { kOther, kGet, kHead, kPost, kOptions } verb = Verb::kOther;
  std::string path;  // set unless it names a gRPC method
  const Method* method = nullptr;
  std::string_view method_path;
  bool is_grpc = false;
  enum class Encoding { kNone, kKnown, kUnknown } encoding = Encoding::kNone;
  bool has_invalid_timeout = false;
  std::optional<Duration> timeout;
  CallMetadata metadata;
  std::string origin;                                        // the Origin header, for CORS
  std::optional<HttpRequest> api_request;                    // set for a path of the HTTP API
  std::vector<std::pair<std::string, std::string>> headers;  // other headers, for an exchange

  // The request's messages.
  std::array<char, Prefix::kBytes> prefix_bytes{};
  std::size_t prefix_size = 0;  // bytes received
  Prefix prefix;
  std::string message;
  Instant last_progress;                   // when data was last received or sent
  Instant unread_since = connection.now_;  // when the client last had nothing to read
  int messages = 0;
  bool half_closed = false;    // the client has sent END_STREAM
  bool ignores_input = false;  // the response is decided
  std::string refusal_text;    // the body that goes with `refusal`
  int refusal = 0;             // an HTTP status to send once the request has ended

  std::unique_ptr<Call> call;          // null while it is being served
  std::unique_ptr<Exchange> exchange;  // set for a streaming call
  std::unique_ptr<HttpResponse> api_response;
  std::shared_ptr<void> attachment;         // destroying it cancels the call
  Instant deadline = Instant::Never();      // exchanges only
  std::optional<CountedCall> counted_call;  // exchanges only
  std::string buffered_input;               // held back while the client does not read
  bool is_queued = false;                   // is in unblocked_
  bool awaits_writable = false;
  bool awaits_delivery = false;  // it is writable only without any unsent bytes

  // The response.
  std::vector<std::pair<std::string, std::string>> response_headers;
  std::string out;
  std::size_t sent = 0;
  struct Part {
    std::unique_ptr<MessageTail> tail;
    std::string after;
  };
  std::list<Part> parts;            // follow `out`; non-empty only while `out` has unsent bytes
  std::size_t unencoded_bytes = 0;  // the size of `parts`
  bool finished = false;            // nothing follows `out` and `parts` but `status`
  bool deferred = false;            // nghttp2 requests no data until Resume()
  bool is_page = false;             // a plain HTTP response, also of the API: no trailers
  bool has_responded = false;       // plain HTTP headers were submitted
  Status status;
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_HTTP2_STREAM_H_
