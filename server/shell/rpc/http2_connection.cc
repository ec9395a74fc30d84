#include "server/shell/rpc/http2_connection.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/node/rpc/wire.h"
#include "server/shell/rpc/encodings.h"
#include "server/shell/rpc/http2_callbacks.h"
#include "server/shell/rpc/http2_stream.h"

namespace lockstep::server::rpc {
namespace {

// What is announced to the client. gRPC's clients let calls wait for a free stream, and hang when
// long ones take all of them: memory is bounded by other means.
constexpr std::uint32_t kStreamsMax = 100'000;
constexpr std::size_t kHeaderBytesMax = 64 << 10;
constexpr std::size_t kHeaderOverhead = 32;  // RFC 9113, 6.5.2
constexpr std::size_t kPathMax = 256;        // of a page

// Calls of one connection that are served at the same time. The others wait here, so that a client
// with very many does not keep those of other clients waiting.
constexpr std::size_t kServedMax = 2048;

// A connection may have so many streams however many others have.
constexpr std::size_t kOwnStreams = 100;

// Frames without use that a client may send at once, and those that it may send again each second.
// gRPC's own clients ping after each few answers.
constexpr int kOdditiesMax = 10'000;
constexpr int kOdditiesEachSecond = 500;
constexpr int kFramesOfCall = 2;  // that gRPC's clients send with each

// See BeginLargeRequest(). A request is large if it exceeds a narrow window.
constexpr std::uint32_t kNarrowWindow = 16 << 10;
constexpr std::size_t kLargeRequestBytesMax = 32 << 20;
constexpr std::size_t kGrantedBytes = 4 << 20;

constexpr std::size_t kReserved = 16 << 10;

// A request whose rest does not come, or an answer that nobody takes.
constexpr Duration kPauseMax = Seconds(60);
// The same for a response whose memory other clients wait for.
constexpr Duration kBlockingPauseMax = Seconds(3);

Status Failure(absl::StatusCode code, std::string text) {
  return {.code = code, .text = std::move(text)};
}

bool IsGrpc(std::string_view content_type) {
  constexpr std::string_view kType = "application/grpc";
  return content_type.substr(0, kType.size()) == kType &&
         (content_type.size() == kType.size() || content_type[kType.size()] == '+' ||
          content_type[kType.size()] == ';');
}

// In the words of gRPC for Go, which its clients know.
std::string UnknownMethod(std::string_view path) {
  const std::size_t slash = path.rfind('/');
  if (slash == 0 || slash == std::string_view::npos) {
    return absl::StrCat("malformed method name: \"", std::string(path), "\"");
  }
  return absl::StrCat("unknown method ", std::string(path.substr(slash + 1)), " for service ",
                      std::string(path.substr(1, slash - 1)));
}

}  // namespace

Http2Connection::Http2Connection(std::uint64_t id, std::string peer, Dependencies* dependencies)
    : id_(id),
      peer_(std::make_shared<const std::string>(std::move(peer))),
      dependencies_(*dependencies) {
  static const Callbacks* const callbacks = new Callbacks();
  session_ = callbacks->NewSession(this);
  const std::array<nghttp2_settings_entry, 4> settings = {
      {{NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, kStreamsMax},
       {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, dependencies_.stream_window},
       {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, kHeaderBytesMax},
       {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1}}};
  nghttp2_submit_settings(session_, NGHTTP2_FLAG_NONE, settings.data(), settings.size());
  nghttp2_session_set_local_window_size(session_, NGHTTP2_FLAG_NONE, 0,
                                        dependencies_.connection_window);
}

Http2Connection::~Http2Connection() {
  for (auto& [id, stream] : streams_) {
    ReleaseReceived(*stream, stream->receiving);
  }
  streams_.clear();
  dependencies_.busy_connections -= serving_ > 0 ? 1 : 0;
  dependencies_.serving_bytes -= serving_bytes_;
  nghttp2_session_del(session_);
}

bool Http2Connection::Receive(std::string_view bytes, Instant now) {
  now_ = now;
  std::string stored;
  if (!input_.empty()) {
    stored.swap(input_);
    bytes = stored.append(bytes);
  }
  bool taken = true;
  for (int pieces = 0; taken && !bytes.empty(); ++pieces) {
    const std::string_view next = bytes.substr(0, NextPieceBytes(pieces));
    if (next.empty()) {
      input_ = bytes;
      break;
    }
    bytes.remove_prefix(next.size());
    taken = filter_.Pass(next, [this](std::string_view piece) {
      return nghttp2_session_mem_recv(session_, reinterpret_cast<const std::uint8_t*>(piece.data()),
                                      piece.size()) >= 0;
    });
  }
  return taken && oddities_ <= kOdditiesMax &&
         (nghttp2_session_want_read(session_) != 0 || nghttp2_session_want_write(session_) != 0);
}

void Http2Connection::TakeOutput(std::string* out, std::size_t max) {
  while (out->size() < max) {
    const std::uint8_t* frame = nullptr;
    const ssize_t length = nghttp2_session_mem_send(session_, &frame);
    if (length > 0) {
      out->append(reinterpret_cast<const char*>(frame), static_cast<std::size_t>(length));
      continue;
    }
    // What was served only now is to be sent, too.
    if (length < 0 || !ServeWaiting()) {
      return;
    }
  }
}

bool Http2Connection::is_between_calls() const {
  return idle() && nghttp2_session_get_last_proc_stream_id(session_) > 0 && !is_anonymous();
}

void Http2Connection::Ping() { nghttp2_submit_ping(session_, NGHTTP2_FLAG_NONE, nullptr); }

void Http2Connection::Tick(Instant now) {
  now_ = now;
  const std::int64_t seconds = (now - forgave_).ns / Seconds(1).ns;
  if (seconds > 0) {
    oddities_ = static_cast<int>(std::max<std::int64_t>(
        0, oddities_ - kOdditiesEachSecond * std::min<std::int64_t>(seconds, kOdditiesMax)));
    forgave_ = now;
  }
  for (auto& [id, stream] : streams_) {
    if (now >= stream->deadline && !stream->answered) {
      RespondError(*stream,
                   Failure(absl::StatusCode::kDeadlineExceeded, "context deadline exceeded"));
    }
    if (stream->read_timeout != Duration() && now - stream->moved > stream->read_timeout) {
      // The client sees INTERNAL, and must resume its watches on a new stream.
      nghttp2_submit_rst_stream(session_, NGHTTP2_FLAG_NONE, id, NGHTTP2_INTERNAL_ERROR);
      stream->read_timeout = {};
      continue;
    }
    const bool blocks_others =
        stream->finished &&
        ((stream->call != nullptr && stream->call->blocks_others()) ||
         (stream->api_answer != nullptr && stream->api_answer->blocks_others()));
    if (now - stream->moved <= (blocks_others ? kBlockingPauseMax : kPauseMax)) {
      continue;
    }
    const bool is_unfinished = !stream->ended && stream->untaken.empty() &&
                               (stream->exchange == nullptr || stream->prefix_size != 0);
    if (stream->refusal != 0) {
      RespondHttpError(*stream, stream->refusal);
    } else if (stream->api_request && !stream->answered) {
      RespondHttpError(*stream, 408);
    } else if (!stream->answered && is_unfinished) {
      RespondError(*stream, Failure(absl::StatusCode::kDeadlineExceeded,
                                    "timed out waiting for the rest of the request"));
    } else if ((stream->finished || stream->is_continued()) && stream->waiting_bytes() != 0) {
      nghttp2_submit_rst_stream(session_, NGHTTP2_FLAG_NONE, id, NGHTTP2_CANCEL);
    }
  }
}

void Http2Connection::Drain() {
  nghttp2_submit_shutdown_notice(session_);
  nghttp2_submit_ping(session_, NGHTTP2_FLAG_NONE, kGoodbye.data());
  for (auto& [id, stream] : streams_) {
    if (stream->exchange != nullptr && !stream->is_continued() && !stream->answered) {
      RespondError(*stream, Failure(absl::StatusCode::kUnavailable, "the node is shutting down"));
    } else if (stream->api_answer != nullptr && stream->api_answer->ends_with_client()) {
      stream->api_answer.reset();
      stream->finished = true;
      stream->has_responded ? stream->Resume() : RespondHttpError(*stream, 503);
    }
  }
}

Http2Connection::Stream* Http2Connection::Find(std::int32_t id) {
  const auto found = streams_.find(id);
  return found == streams_.end() ? nullptr : found->second.get();
}

// The request.

bool Http2Connection::BeginStream(std::int32_t id) {
  if (dependencies_.streams >= dependencies_.streams_max && streams_.size() >= kOwnStreams) {
    oddities_ += kWeightOfReset;
    return false;
  }
  current_ = streams_.emplace(id, std::make_unique<Stream>(this, id)).first->second.get();
  current_->moved = now_;
  oddities_ = std::max(0, oddities_ - kFramesOfCall);
  return true;
}

bool Http2Connection::CountHeader(std::int32_t id, std::size_t bytes) {
  Stream* const stream = Find(id);
  if (stream != nullptr) {
    stream->header_bytes += bytes + kHeaderOverhead;
  }
  return stream == nullptr || stream->header_bytes <= kHeaderBytesMax;
}

void Http2Connection::TakeHeader(Stream& stream, std::string_view name, std::string_view value) {
  if (stream.api_request) {
    stream.api_request->TakeHeader(name, value);
  }
  if (name == ":path") {
    if (stream.method != nullptr || !stream.path.empty()) {
      return;  // the first one counts
    }
    const auto found = dependencies_.methods.find(value);
    if (found != dependencies_.methods.end()) {
      stream.method = &found->second;
      stream.method_path = found->first;
    } else if (value.size() <= kPathMax) {
      stream.path = std::string(value);
      if (std::string path = stream.path.substr(0, stream.path.find('?'));
          dependencies_.api.Serves(path)) {
        stream.api_request.emplace().path = std::move(path);
      }
    }
  } else if (name == ":method") {
    stream.verb = value == "POST"      ? Stream::Verb::kPost
                  : value == "GET"     ? Stream::Verb::kGet
                  : value == "HEAD"    ? Stream::Verb::kHead
                  : value == "OPTIONS" ? Stream::Verb::kOptions
                                       : Stream::Verb::kOther;
  } else if (name == "content-type") {
    stream.is_grpc = IsGrpc(value);
  } else if (name == "grpc-timeout") {
    stream.timeout = ParseTimeout(value);
    stream.wrong_timeout = !stream.timeout;
  } else if (name == "grpc-encoding" && value != "identity") {
    stream.encoding = value == "gzip" || value == "deflate" ? Stream::Encoding::kKnown
                                                            : Stream::Encoding::kUnknown;
  } else if (stream.is_exchange()) {
    stream.headers.emplace_back(name, value);
  } else if (name == "origin") {
    stream.origin = value;
  } else {
    stream.metadata.Take(name, value);
  }
}

void Http2Connection::EndHeaders(Stream& stream) {
  is_anonymous() ? CheckCredentials(stream) : BeginCall(stream);
}

void Http2Connection::BeginCall(Stream& stream) {
  if (!stream.is_grpc) {
    if (stream.verb == Stream::Verb::kOptions) {
      stream.answered = true;
      stream.refusal = 200;
    } else if (!stream.api_request) {
      RespondPage(stream);
    }
    return;
  }
  stream.api_request.reset();
  if (stream.verb != Stream::Verb::kPost) {
    RespondHttpError(stream, 405);
    return;
  }
  if (stream.method == nullptr) {
    RespondError(stream, Failure(absl::StatusCode::kUnimplemented, UnknownMethod(stream.path)));
    return;
  }
  if (stream.wrong_timeout) {
    RespondError(stream, Failure(absl::StatusCode::kInternal, "invalid grpc-timeout"));
    return;
  }
  if (stream.method->open != nullptr) {
    if (Status refusal = AdmitAnonymous(stream, 0); !refusal.ok()) {
      RespondError(stream, std::move(refusal));
      return;
    }
    stream.deadline = stream.timeout ? now_ + *stream.timeout : Instant::Never();
    stream.in_counts.emplace(stream.method->counts);
    stream.exchange = stream.method->open(&stream);
    stream.headers = {};
    if (stream.exchange == nullptr) {
      RespondError(stream, std::move(stream.status));
    } else {
      StartResponse(stream);
    }
    return;
  }
  stream.call = stream.method->make();
  stream.call->peer = peer_;
  stream.call->metadata = std::move(stream.metadata);
  stream.call->metadata.common_name = common_name_;
  stream.call->began = now_;
  stream.call->has_flow_control = true;
  if (stream.timeout) {
    stream.call->deadline = now_ + *stream.timeout;
  }
  stream.call->origin = {dependencies_.returns, id_, stream.id};
  stream.attachment = stream.call->cancellation.Attach();
}

void Http2Connection::TakeData(Stream& stream, std::string_view data) {
  const std::size_t length = data.size();
  stream.moved = now_;
  if (stream.api_request && !stream.answered) {
    TakeApiBody(stream, std::exchange(data, {}));
  }
  while (!data.empty() && !stream.answered) {
    if (stream.exchange != nullptr && stream.must_wait()) {
      if (!Receiving(stream, data.size())) {
        break;
      }
      // The window is not opened for it, so that little more than this can come.
      stream.untaken.append(data);
      stream.HoldUntaken();
      nghttp2_session_consume_stream(session_, stream.id, length - data.size());
      return;
    }
    if (stream.prefix_size < Prefix::kBytes) {
      const std::size_t taken = std::min(Prefix::kBytes - stream.prefix_size, data.size());
      std::memcpy(stream.prefix_bytes.data() + stream.prefix_size, data.data(), taken);
      stream.prefix_size += taken;
      data.remove_prefix(taken);
      if (stream.prefix_size < Prefix::kBytes) {
        break;
      }
      stream.prefix = Prefix::Read(stream.prefix_bytes);
      if (const std::size_t max = stream.method->message_bytes_max;
          max != 0 && stream.prefix.length > max) {
        const absl::Status error = MessageTooLarge(stream.prefix.length, max);
        RespondError(stream, Failure(error.code(), std::string(error.message())));
        break;
      }
      if (stream.prefix.length > dependencies_.message_bytes_max) {
        // Our clients look for these words (net/status.cc), as they are gRPC's own.
        RespondError(
            stream, Failure(absl::StatusCode::kResourceExhausted,
                            absl::StrCat("Received message larger than max (", stream.prefix.length,
                                         " vs. ", dependencies_.message_bytes_max, ")")));
        break;
      }
      // A compressed message counts as the largest that it may be inflated to.
      if (Status refusal = AdmitAnonymous(
              stream,
              std::max<std::size_t>(stream.prefix.length,
                                    stream.prefix.compressed ? kAnonymousMessageBytesMax : 0));
          !refusal.ok()) {
        RespondError(stream, std::move(refusal));
        break;
      }
      if (stream.exchange == nullptr && Prefix::kBytes + stream.prefix.length > kNarrowWindow) {
        BeginLargeRequest(stream);
      }
      // A client may claim what it never sends, so only what has arrived counts.
      stream.message.reserve(
          std::min<std::size_t>(stream.prefix.length, is_anonymous() ? 0 : kReserved));
    }
    const std::size_t taken = std::min(stream.prefix.length - stream.message.size(), data.size());
    if (!Receiving(stream, taken)) {
      break;
    }
    stream.message.append(data.substr(0, taken));
    data.remove_prefix(taken);
    if (stream.message.size() == stream.prefix.length) {
      TakeMessage(stream);
    }
  }
  if (!has_narrow_windows_ || !stream.is_large) {
    nghttp2_session_consume_stream(session_, stream.id, length);
  }
}

void Http2Connection::BeginLargeRequest(Stream& stream) {
  stream.is_large = true;
  large_requests_.emplace(stream.id, &stream);
  large_request_bytes_ += stream.prefix.length;
  if (large_request_bytes_ > kLargeRequestBytesMax && !std::exchange(has_narrow_windows_, true)) {
    SetStreamWindow(kNarrowWindow);
  }
  GrantWindows();
}

void Http2Connection::EndLargeRequest(Stream& stream) {
  if (!std::exchange(stream.is_large, false)) {
    return;
  }
  large_requests_.erase(stream.id);
  large_request_bytes_ -= stream.prefix.length;
  if (large_requests_.empty() && std::exchange(has_narrow_windows_, false)) {
    SetStreamWindow(dependencies_.stream_window);
  }
  GrantWindows();
}

void Http2Connection::GrantWindows() {
  std::size_t granted = 0;
  for (const auto& [id, stream] : large_requests_) {
    if (!has_narrow_windows_ || granted >= kGrantedBytes) {
      return;
    }
    granted += stream->prefix.length;
    if (!std::exchange(stream->is_granted, true)) {
      stream->moved = now_;
      nghttp2_submit_window_update(session_, NGHTTP2_FLAG_NONE, id,
                                   static_cast<std::int32_t>(stream->prefix.length));
    }
  }
}

void Http2Connection::SetStreamWindow(std::uint32_t bytes) {
  const nghttp2_settings_entry window = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, bytes};
  nghttp2_submit_settings(session_, NGHTTP2_FLAG_NONE, &window, 1);
}

bool Http2Connection::Receiving(Stream& stream, std::size_t bytes) {
  std::size_t& all = dependencies_.receiving_bytes;
  if (all != stream.receiving && all + bytes > dependencies_.receiving_bytes_max) {
    RespondError(stream, Failure(absl::StatusCode::kResourceExhausted,
                                 absl::StrCat("too many requests in flight: ", all, " bytes")));
    return false;
  }
  all += bytes;
  stream.receiving += bytes;
  return true;
}

void Http2Connection::ReleaseReceived(Stream& stream, std::size_t bytes) {
  dependencies_.receiving_bytes -= bytes;
  stream.receiving -= bytes;
}

void Http2Connection::TakeMessage(Stream& stream) {
  stream.prefix_size = 0;
  EndLargeRequest(stream);
  std::string message = std::exchange(stream.message, {});
  if (stream.prefix.compressed) {
    if (stream.encoding != Stream::Encoding::kKnown) {
      RespondError(
          stream,
          stream.encoding == Stream::Encoding::kNone
              ? Failure(absl::StatusCode::kInternal, "a compressed message without grpc-encoding")
              : Failure(absl::StatusCode::kUnimplemented,
                        "unsupported grpc-encoding: use identity, gzip or deflate"));
      return;
    }
    absl::StatusOr<std::string> plain = Decompress(
        message, is_anonymous() ? kAnonymousMessageBytesMax : dependencies_.message_bytes_max);
    if (!plain.ok() && is_anonymous() && !stream.denial.ok()) {
      RespondError(stream, stream.denial);
      return;
    }
    if (!plain.ok()) {
      const bool too_large = absl::IsResourceExhausted(plain.status());
      RespondError(stream, Failure(too_large ? absl::StatusCode::kResourceExhausted
                                             : absl::StatusCode::kInternal,
                                   std::string(plain.status().message())));
      return;
    }
    message = *std::move(plain);
  }
  ++stream.messages;
  if (stream.exchange != nullptr) {
    ReleaseReceived(stream, stream.prefix.length);
    stream.exchange->OnMessage(std::move(message));
  } else if (stream.messages > 1) {
    RespondError(stream, Failure(absl::StatusCode::kUnimplemented,
                                 "this method takes one request message, but received more"));
  } else {
    // A request may wait here for long, and then counts with what it has been inflated to.
    ReleaseReceived(stream, stream.prefix.length);
    if (Receiving(stream, message.size())) {
      stream.call->request = std::move(message);
      stream.call->began = now_;  // flow control may have held it back
    }
  }
}

void Http2Connection::EndRequest(Stream& stream) {
  stream.ended = true;
  if (stream.id == checked_) {
    return;
  }
  if (stream.refusal != 0) {
    RespondHttpError(stream, stream.refusal);
  }
  if (stream.answered || !stream.untaken.empty()) {
    return;
  }
  if (stream.api_request) {
    ServeApi(stream);
  } else if (stream.prefix_size != 0) {
    RespondError(stream, Failure(absl::StatusCode::kInternal,
                                 "the request ends in the middle of a message"));
  } else if (stream.exchange != nullptr) {
    stream.exchange->OnHalfClosed();
  } else if (stream.messages == 0) {
    RespondError(stream, Failure(absl::StatusCode::kUnimplemented,
                                 "this method takes one request message, but received none"));
  } else if (waiting_.empty() && CanServe()) {
    Serve(stream);
  } else {
    waiting_.push_back(stream.id);
  }
}

bool Http2Connection::CanServe() const {
  const std::size_t shares = std::max<std::size_t>(dependencies_.busy_connections, 2);
  const bool has_share = serving_ < kServedMax && serving_ * shares < dependencies_.served.calls &&
                         serving_bytes_ * shares < dependencies_.served.bytes;
  return (serving_ == 0 || has_share) && untaken_answers_ <= kUntakenAnswersMax;
}

bool Http2Connection::has_room_for_messages() const {
  return untaken_messages_ <= (is_anonymous() ? kAnonymousUntakenMax : kUntakenMessagesMax);
}

void Http2Connection::OpenWindow(std::size_t bytes) {
  withheld_window_ += bytes;
  if (waiting_.empty() && withheld_window_ != 0) {
    nghttp2_session_consume_connection(session_, std::exchange(withheld_window_, 0));
  }
}

void Http2Connection::Serve(Stream& stream) {
  ReleaseReceived(stream, stream.receiving);
  dependencies_.busy_connections += serving_++ == 0 ? 1 : 0;
  stream.call->request_bytes = stream.call->request.size();
  serving_bytes_ += stream.call->request_bytes;
  dependencies_.serving_bytes += stream.call->request_bytes;
  // The stream may be gone before the call is back.
  const Method& method = *stream.method;
  stream.call->counted.emplace(method.counts);
  method.serve(std::move(stream.call));
}

bool Http2Connection::ServeWaiting() {
  bool served = false;
  while (!waiting_.empty()) {
    Stream* const stream = Find(waiting_.front());
    if (stream != nullptr && !CanServe()) {
      break;
    }
    waiting_.pop_front();  // it may be answered, and this called again, before Serve() returns
    if (stream != nullptr && !stream->answered) {
      Serve(*stream);
    }
    served = true;
  }
  OpenWindow(0);
  while (page_ == 0 && untaken_answers_ <= kUntakenAnswersMax && !waiting_pages_.empty()) {
    Stream* const stream = Find(waiting_pages_.front());
    waiting_pages_.pop_front();
    if (stream != nullptr) {
      page_ = stream->id;
      Call::Return(std::move(stream->call));
    }
    served = true;
  }
  while (has_room_for_messages() && !held_.empty()) {
    Stream* const stream = Find(held_.front());
    held_.pop_front();
    if (stream == nullptr) {
      continue;
    }
    stream->held = false;
    if (std::exchange(stream->lacks_room, false) && stream->exchange != nullptr) {
      stream->exchange->OnWritable();
    }
    if (!stream->untaken.empty()) {
      const std::string untaken = std::exchange(stream->untaken, {});
      ReleaseReceived(*stream, untaken.size());
      TakeData(*stream, untaken);
      if (stream->ended && stream->untaken.empty()) {
        EndRequest(*stream);
      }
    }
    served = true;
  }
  return served;
}

void Http2Connection::EndStream(std::int32_t id) {
  const auto found = streams_.find(id);
  if (found == streams_.end()) {
    return;
  }
  ReleaseReceived(*found->second, found->second->receiving);
  EndLargeRequest(*found->second);
  if (current_ == found->second.get()) {
    current_ = nullptr;
  }
  streams_.erase(found);
}

}  // namespace lockstep::server::rpc
