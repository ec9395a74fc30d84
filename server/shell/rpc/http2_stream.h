// What a connection knows of each call that is open on it. For the files of Http2Connection alone.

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

#include "server/node/rpc/wire.h"
#include "server/shell/rpc/http2_connection.h"

namespace lockstep::server::rpc {

// An exchange takes no more messages while so much waits for its client, and neither does any while
// so much waits on their connection. Calls wait while so much of answers does.
inline constexpr std::size_t kUntakenMax = Client::kWritableBelowBytes;
inline constexpr std::size_t kUntakenMessagesMax = 16 << 20;
inline constexpr std::size_t kUntakenAnswersMax = 16 << 20;

// Of an anonymous connection.
inline constexpr std::size_t kAnonymousMessageBytesMax = 16 << 10;
inline constexpr std::size_t kAnonymousUntakenMax = 64 << 10;
inline constexpr std::size_t kAnonymousPagesMax = 8;  // that wait
// CallOrigin::stream of a credential check.
inline constexpr std::int32_t kCheckOrigin = -1;

// Asks for a page as a call does, since pages may take a while to make.
class Http2Connection::PageCall final : public Call {
 public:
  PageCall(const Pages* pages, std::string path) : pages_(*pages), path_(std::move(path)) {}
  void Complete() override { page = pages_(path_); }
  bool takes_long() const override { return true; }

  std::optional<Page> page;
  std::shared_ptr<void> ticket;  // of an anonymous connection

 private:
  const Pages& pages_;
  const std::string path_;
};

struct Http2Connection::Stream final : public Client {
  Stream(Http2Connection* of, std::int32_t number) : connection(*of), id(number) {
    ++connection.dependencies_.streams;
  }
  ~Stream() override {
    --connection.dependencies_.streams;
    untaken_total() -= counted;
  }

  void Send(const google::protobuf::MessageLite& next) override { SendOne(next); }
  void SendBytes(std::string_view next) override { SendOne(next); }
  void BeginMessage(std::size_t bytes) override {
    std::string& to = End();
    to.append(Prefix::kBytes, '\0');
    Prefix{.compressed = false, .length = static_cast<std::uint32_t>(bytes)}.Write(
        to.data() + to.size() - Prefix::kBytes);
    unencoded_bytes += parts.empty() ? 0 : Prefix::kBytes;
  }
  void SendPart(std::unique_ptr<MessageTail> part) override {
    unencoded_bytes += part->bytes();
    parts.push_back({std::move(part), {}});
    Refill();
    Added();
  }
  void Finish(Status end) override {
    if (finished) {
      return;
    }
    status = std::move(end);
    finished = true;
    answered = true;
    if (in_counts) {
      in_counts->End(status);
    }
    // The client may have waited for long, and has its time to take the answer.
    moved = connection.now_;
    Resume();
  }
  std::size_t waiting_bytes() const override { return out.size() - sent + unencoded_bytes; }
  void SetReadTimeout(Duration limit) override {
    if (std::exchange(read_timeout, limit) == Duration()) {
      moved = connection.now_;
    }
  }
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
    std::string& to = End();
    const std::size_t before = to.size();
    AppendMessage(next, &to);
    unencoded_bytes += parts.empty() ? 0 : to.size() - before;
    Added();
  }
  // Where bytes are added to the response.
  std::string& End() {
    // A slow client never has all. What it has goes once that is as much as the rest, which moves.
    if (sent >= out.size() - sent) {
      out.erase(0, std::exchange(sent, 0));
    }
    return parts.empty() ? out : parts.back().after;
  }
  void Added() {
    CountUntaken();
    lacks_room = lacks_room || waiting_bytes() > kUntakenMax;
    Resume();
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

  bool is_exchange() const { return method != nullptr && method->open != nullptr; }
  // What its headers take beyond those of any ordinary call.
  std::size_t metadata_bytes() const {
    return header_bytes - std::min<std::size_t>(header_bytes, 1024);
  }
  // A unary call whose response an exchange sends.
  bool is_continued() const { return exchange != nullptr && !is_exchange(); }
  std::size_t& untaken_total() {
    return is_exchange() ? connection.untaken_messages_ : connection.untaken_answers_;
  }
  // After each change of `out` or `sent`. The tail of a unary call counts against answers-bytes-max instead, so that
  // one large list does not hold back all other calls of its connection.
  void CountUntaken() {
    const std::size_t bytes = waiting_bytes() - (call != nullptr ? unencoded_bytes : 0);
    untaken_total() += bytes - counted;
    counted = bytes;
  }
  bool must_wait() const {
    return !untaken.empty() || waiting_bytes() > kUntakenMax ||
           !connection.has_room_for_messages() || is_busy();
  }
  bool is_busy() const { return exchange != nullptr && !exchange->takes_more(); }
  // Once its client has taken enough, an exchange with `untaken` messages, or more to say, waits for its
  // turn.
  void HoldUntaken() {
    if ((!untaken.empty() || lacks_room) && !held && waiting_bytes() <= kUntakenMax && !is_busy()) {
      held = true;
      connection.held_.push_back(id);
    }
  }

  void Resume() {
    if (deferred) {
      deferred = false;
      nghttp2_session_resume_data(connection.session_, id);
      connection.dependencies_.speaking.push_back(connection.id_);
    }
  }

  Http2Connection& connection;
  const std::int32_t id;

  // The request's headers.
  std::size_t header_bytes = 0;
  enum class Verb { kOther, kGet, kHead, kPost, kOptions } verb = Verb::kOther;
  std::string path;  // of what may be a page
  const Method* method = nullptr;
  std::string_view method_path;
  bool is_grpc = false;
  enum class Encoding { kNone, kKnown, kUnknown } encoding = Encoding::kNone;
  bool wrong_timeout = false;
  std::optional<Duration> timeout;
  CallMetadata metadata;
  std::string origin;
  std::optional<HttpRequest> api_request;                    // if the path is one of the API
  std::vector<std::pair<std::string, std::string>> headers;  // all others, of an exchange
  Status denial;  // why its credentials have failed the check of an anonymous connection

  // The request's messages.
  std::array<char, Prefix::kBytes> prefix_bytes{};
  std::size_t prefix_size = 0;  // so much of it is there
  Prefix prefix;
  std::size_t receiving = 0;  // counted in Dependencies::receiving_bytes
  std::string message;
  Instant moved;            // when something of the request came, or of the answer went
  bool is_large = false;    // is in large_requests_
  bool is_granted = false;  // its window has room for all of the message
  int messages = 0;
  bool ended = false;     // the client has sent all
  bool answered = false;  // what still comes is of no use
  int refusal = 0;        // HTTP's status for it, to be sent when the client has sent all

  std::unique_ptr<Call> call;          // until it is served, and again with its answer
  std::unique_ptr<Exchange> exchange;  // if messages go in both directions
  std::unique_ptr<HttpResponse> api_answer;
  std::shared_ptr<void> attachment;      // of Call::cancellation
  Instant deadline = Instant::Never();   // of an exchange
  std::optional<CountedCall> in_counts;  // of an exchange
  std::string untaken;                   // the exchange's input while its client does not read
  bool held = false;                     // is in held_
  bool lacks_room = false;               // the exchange waits for OnWritable()

  // The response.
  std::vector<std::pair<std::string, std::string>> response_headers;
  std::string out;
  std::size_t sent = 0;
  struct Part {
    std::unique_ptr<MessageTail> tail;
    std::string after;
  };
  std::list<Part> parts;            // follow `out`, which is not all sent while there are any
  std::size_t unencoded_bytes = 0;  // of them
  std::size_t counted = 0;          // in untaken_total()
  bool finished = false;            // nothing follows `out` and `parts` but `status`
  Duration read_timeout;
  bool deferred = false;
  bool is_page = false;        // or an answer of the API: it has no trailer
  bool has_responded = false;  // over plain HTTP
  Status status;
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_HTTP2_STREAM_H_
