#include "server/shell/rpc/http2_connection.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/node/rpc/call.h"
#include "server/shell/rpc/encodings.h"
#include "server/shell/rpc/http2_callbacks.h"
#include "server/shell/rpc/http2_stream.h"

namespace lockstep::server::rpc {
namespace {

// The advertised stream limit is high, because gRPC clients hang when long-lived calls occupy all streams. Memory is
// bounded by other means.
constexpr std::uint32_t kStreamsMax = 100'000;
constexpr std::size_t kHeaderBytesMax = 64 << 10;
constexpr std::size_t kHeaderOverhead = 32;  // RFC 9113, 6.5.2
constexpr std::size_t kUsualHeaders = 6;
constexpr std::size_t kPathMax = 256;  // for plain HTTP

// The burst and rate of useless frames that are tolerated. gRPC's own clients ping after every few responses.
constexpr int kAbuseScoreMax = 10'000;
constexpr int kAbuseDecayPerSecond = 500;
constexpr int kControlFramesPerCall = 2;  // as gRPC's clients send them

constexpr std::size_t kMessageReserveBytes = 16 << 10;

bool IsGrpc(std::string_view content_type) {
  constexpr std::string_view kType = "application/grpc";
  return content_type.substr(0, kType.size()) == kType &&
         (content_type.size() == kType.size() || content_type[kType.size()] == '+' ||
          content_type[kType.size()] == ';');
}

// Uses grpc-go's wording, which clients recognize.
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
  limits_streams_ = is_anonymous();
  const std::array<nghttp2_settings_entry, 4> settings = {
      {{NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS,
        limits_streams_ ? kAnonymousStreamsMax : kStreamsMax},
       {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, dependencies_.stream_window},
       {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, kHeaderBytesMax},
       {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1}}};
  nghttp2_submit_settings(session_, NGHTTP2_FLAG_NONE, settings.data(), settings.size());
  nghttp2_session_set_local_window_size(session_, NGHTTP2_FLAG_NONE, 0,
                                        dependencies_.connection_window);
}

Http2Connection::~Http2Connection() {
  last_found_ = nullptr;
  streams_.clear();
  nghttp2_session_del(session_);
}

bool Http2Connection::Receive(std::string_view bytes, Instant now) {
  AdvanceTo(now);
  LiftStreamLimit();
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
  return taken && abuse_score_ <= kAbuseScoreMax &&
         (nghttp2_session_want_read(session_) != 0 || nghttp2_session_want_write(session_) != 0);
}

void Http2Connection::TakeOutput(std::string* out, std::size_t max) {
  LiftStreamLimit();
  while (out->size() < max) {
    const std::uint8_t* frame = nullptr;
    const ssize_t length = nghttp2_session_mem_send(session_, &frame);
    if (length > 0) {
      out->append(reinterpret_cast<const char*>(frame), static_cast<std::size_t>(length));
      continue;
    }
    // Serving waiting requests may produce more output.
    if (length < 0 || !ServeWaiting()) {
      return;
    }
  }
}

void Http2Connection::LiftStreamLimit() {
  if (limits_streams_ && !is_anonymous()) {
    limits_streams_ = false;
    const nghttp2_settings_entry limit = {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, kStreamsMax};
    nghttp2_submit_settings(session_, NGHTTP2_FLAG_NONE, &limit, 1);
  }
}

bool Http2Connection::is_established() const {
  return nghttp2_session_get_last_proc_stream_id(session_) > 0 && !is_anonymous();
}

std::size_t Http2Connection::lasting_bytes() const {
  // CallPolicy charges a call's headers once they are complete.
  return static_cast<std::size_t>(session_bytes_) + input_.capacity() + policy_.open_call_bytes() +
         policy_.page_bytes() + (current_ == nullptr ? 0 : 2 * current_->header_bytes);
}

void Http2Connection::Ping() { nghttp2_submit_ping(session_, NGHTTP2_FLAG_NONE, nullptr); }

void Http2Connection::AdvanceTo(Instant now) {
  now_ = now;
  const std::int64_t seconds = (now - last_decay_).ns / Seconds(1).ns;
  if (seconds > 0) {
    abuse_score_ = static_cast<int>(std::max<std::int64_t>(
        0, abuse_score_ - kAbuseDecayPerSecond * std::min<std::int64_t>(seconds, kAbuseScoreMax)));
    last_decay_ = now;
  }
}

Instant Http2Connection::Tick(Instant now) {
  AdvanceTo(now);
  const bool are_buffers_full =
      policy_.AreBuffersFull(!streams_are_writable() && !unblocked_.empty());
  Instant next = Instant::Never();
  for (auto& [id, stream] : streams_) {
    if (now >= stream->deadline && !stream->ignores_input) {
      RespondError(*stream, {absl::StatusCode::kDeadlineExceeded, "context deadline exceeded"});
    }
    EndIfUnread(*stream, are_buffers_full);
    EndIfIncomplete(*stream, are_buffers_full);
    stream->QueueIfUnblocked();
    next = std::min(next, stream->may_stall() ? now : stream->deadline);
  }
  return next;
}

void Http2Connection::Drain() {
  nghttp2_submit_shutdown_notice(session_);
  nghttp2_submit_ping(session_, NGHTTP2_FLAG_NONE, kDrainPing.data());
  for (auto& [id, stream] : streams_) {
    if (stream->exchange != nullptr && !stream->is_continued() && !stream->ignores_input) {
      RespondError(*stream, {absl::StatusCode::kUnavailable, "the node is shutting down"});
    } else if (stream->api_response != nullptr && stream->api_response->ends_with_client()) {
      stream->api_response.reset();
      stream->finished = true;
      stream->has_responded ? stream->Resume() : RespondHttpError(*stream, 503);
    }
  }
}

Http2Connection::Stream* Http2Connection::Find(std::int32_t id) {
  if (last_found_ == nullptr || last_found_->id != id) {
    const auto found = streams_.find(id);
    last_found_ = found == streams_.end() ? nullptr : found->second.get();
  }
  return last_found_;
}

// Receiving requests.

bool Http2Connection::BeginStream(std::int32_t id) {
  if (!policy_.TryOpen()) {
    abuse_score_ += kResetPenalty;
    return false;
  }
  current_ = streams_.emplace(id, std::make_unique<Stream>(this, id)).first->second.get();
  current_->last_progress = now_;
  last_found_ = current_;
  source_.host.clear();
  source_.fetch_site.clear();
  abuse_score_ = std::max(0, abuse_score_ - kControlFramesPerCall);
  return true;
}

bool Http2Connection::CountHeader(std::int32_t id, std::size_t bytes) {
  Stream* const stream = Find(id);
  if (stream == nullptr || (stream->header_bytes += bytes + kHeaderOverhead) <= kHeaderBytesMax) {
    return true;
  }
  // The stream lives until its reset is sent, which a full socket prevents.
  if (stream == current_) {
    stream->ignores_input = true;
    stream->DropHeaders();
  }
  return false;
}

void Http2Connection::HandleHeader(Stream& stream, std::string_view name, std::string_view value) {
  if (stream.api_request) {
    stream.api_request->TakeHeader(name, value);
  }
  if (name == ":path") {
    if (stream.method != nullptr || !stream.path.empty()) {
      return;  // the first one counts
    }
    if (last_method_ == nullptr || last_method_->first != value) {
      const auto found = dependencies_.methods.find(value);
      last_method_ = found == dependencies_.methods.end() ? nullptr : &*found;
    }
    if (last_method_ != nullptr) {
      stream.method = &last_method_->second;
      stream.method_path = last_method_->first;
      stream.account.is_stream = stream.method->open != nullptr;
      stream.account.is_login = stream.method_path == kLoginMethod;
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
  } else if (name == ":authority") {
    source_.host = value;
  } else if (name == ":scheme") {
    source_.is_encrypted = value == "https";
  } else if (name == "sec-fetch-site") {
    source_.fetch_site = value;
  } else if (name == "content-type") {
    stream.is_grpc = IsGrpc(value);
  } else if (name == "grpc-timeout") {
    stream.timeout = ParseTimeout(value);
    stream.has_invalid_timeout = !stream.timeout;
  } else if (name == "grpc-encoding" && value != "identity") {
    stream.encoding = value == "gzip" || value == "deflate" ? Stream::Encoding::kKnown
                                                            : Stream::Encoding::kUnknown;
  } else if (stream.is_exchange()) {
    stream.headers.reserve(kUsualHeaders);
    stream.headers.emplace_back(name, value);
  } else if (name == "origin") {
    stream.origin = value;
  } else {
    stream.metadata.AddHeader(name, value);
  }
}

void Http2Connection::EndHeaders(Stream& stream) {
  if (!policy_.TryKeepHeaders(stream.account, stream.metadata_bytes())) {
    stream.DropHeaders();
    if (stream.is_grpc) {
      RespondError(stream, policy_.Refusal(stream.account));
    } else {
      stream.ignores_input = true;
      stream.refusal = 429;
    }
    return;
  }
  // Browsers use HTTP/2 only with TLS, so a request without an Origin cannot be from a rebound page.
  if (!stream.is_grpc && !stream.origin.empty()) {
    source_.origin = stream.origin;
    if (std::optional<HttpRefusal> refusal = dependencies_.api.origin_policy.Check(source_)) {
      stream.ignores_input = true;
      stream.refusal = refusal->code;
      stream.refusal_text = std::move(refusal->text);
      return;
    }
  }
  is_anonymous() ? CheckCredentials(stream) : BeginCall(stream);
}

void Http2Connection::BeginCall(Stream& stream) {
  if (!stream.is_grpc) {
    if (stream.verb == Stream::Verb::kOptions) {
      stream.ignores_input = true;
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
    RespondError(stream, {absl::StatusCode::kUnimplemented, UnknownMethod(stream.path)});
    return;
  }
  if (stream.has_invalid_timeout) {
    RespondError(stream, {absl::StatusCode::kInternal, "invalid grpc-timeout"});
    return;
  }
  if (stream.method->open != nullptr) {
    if (Status refusal = AdmitAnonymous(stream, 0); !refusal.ok()) {
      RespondError(stream, std::move(refusal));
      return;
    }
    stream.deadline = stream.timeout ? now_ + *stream.timeout : Instant::Never();
    stream.counted_call.emplace(stream.method->counts);
    stream.exchange = stream.method->open(&stream);
    stream.DropHeaders();
    if (stream.exchange == nullptr) {
      RespondError(stream, std::move(stream.status));
    } else {
      policy_.BeginExchange(stream.account);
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

void Http2Connection::HandleData(Stream& stream, std::string_view data) {
  const std::size_t length = data.size();
  stream.last_progress = now_;
  if (stream.api_request && !stream.ignores_input) {
    AppendApiBody(stream, std::exchange(data, {}));
  }
  while (!data.empty() && !stream.ignores_input) {
    if (stream.exchange != nullptr && stream.must_wait()) {
      if (!ChargeReceived(stream, data.size())) {
        break;
      }
      // Buffered bytes do not reopen the window, so little more can arrive.
      stream.buffered_input.append(data);
      stream.QueueIfUnblocked();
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
        RespondError(stream, {error.code(), std::string(error.message())});
        break;
      }
      if (stream.prefix.length > dependencies_.message_bytes_max) {
        // Our clients look for these words (net/status.cc), as they are gRPC's own.
        RespondError(stream,
                     {absl::StatusCode::kResourceExhausted,
                      absl::StrCat("Received message larger than max (", stream.prefix.length,
                                   " vs. ", dependencies_.message_bytes_max, ")")});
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
      policy_.BeginMessage(stream.account, stream.prefix.length);
      // A client may claim what it never sends, so only what has arrived counts.
      stream.message.reserve(
          std::min<std::size_t>(stream.prefix.length, is_anonymous() ? 0 : kMessageReserveBytes));
    }
    const std::size_t taken = std::min(stream.prefix.length - stream.message.size(), data.size());
    if (!ChargeReceived(stream, taken)) {
      break;
    }
    stream.message.append(data.substr(0, taken));
    data.remove_prefix(taken);
    if (stream.message.size() == stream.prefix.length) {
      HandleMessage(stream);
    }
  }
  if (!policy_.WithholdsWindow(stream.account)) {
    nghttp2_session_consume_stream(session_, stream.id, length);
  }
}

void Http2Connection::SetNarrowWindows(bool is_narrow) {
  const nghttp2_settings_entry window = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE,
                                         is_narrow ? kNarrowWindow : dependencies_.stream_window};
  nghttp2_submit_settings(session_, NGHTTP2_FLAG_NONE, &window, 1);
}

void Http2Connection::GrantWindow(std::int32_t id, std::size_t bytes) {
  streams_.at(id)->last_progress = now_;
  nghttp2_submit_window_update(session_, NGHTTP2_FLAG_NONE, id, static_cast<std::int32_t>(bytes));
}

bool Http2Connection::ChargeReceived(Stream& stream, std::size_t bytes) {
  if (policy_.TryReceive(stream.account, bytes)) {
    return true;
  }
  RespondError(stream, policy_.Refusal(stream.account));
  return false;
}

void Http2Connection::HandleMessage(Stream& stream) {
  stream.prefix_size = 0;
  policy_.EndMessage(stream.account);
  std::string message = std::exchange(stream.message, {});
  if (stream.prefix.compressed) {
    if (stream.encoding != Stream::Encoding::kKnown) {
      RespondError(
          stream,
          stream.encoding == Stream::Encoding::kNone
              ? Status{absl::StatusCode::kInternal, "a compressed message without grpc-encoding"}
              : Status{absl::StatusCode::kUnimplemented,
                       "unsupported grpc-encoding: use identity, gzip or deflate"});
      return;
    }
    absl::StatusOr<std::string> plain = Decompress(
        message, is_anonymous() ? kAnonymousMessageBytesMax : dependencies_.message_bytes_max);
    if (!plain.ok() && is_anonymous() && !stream.account.denial.ok()) {
      RespondError(stream, stream.account.denial);
      return;
    }
    if (!plain.ok()) {
      const bool too_large = absl::IsResourceExhausted(plain.status());
      RespondError(stream,
                   {too_large ? absl::StatusCode::kResourceExhausted : absl::StatusCode::kInternal,
                    std::string(plain.status().message())});
      return;
    }
    message = *std::move(plain);
  }
  ++stream.messages;
  if (stream.exchange != nullptr) {
    policy_.Release(stream.account, stream.prefix.length);
    stream.exchange->OnMessage(std::move(message));
  } else if (stream.messages > 1) {
    RespondError(stream, {absl::StatusCode::kUnimplemented,
                          "this method takes one request message, but received more"});
  } else {
    // A request may wait here for long, so charge its decompressed size.
    policy_.Release(stream.account, stream.prefix.length);
    if (ChargeReceived(stream, message.size())) {
      stream.call->request = std::move(message);
      stream.call->began = now_;  // flow control may have held it back
    }
  }
}

void Http2Connection::EndRequest(Stream& stream) {
  stream.half_closed = true;
  if (stream.id == checking_stream_) {
    return;
  }
  if (stream.refusal != 0) {
    RespondHttpError(stream, stream.refusal);
  }
  if (stream.ignores_input || !stream.buffered_input.empty()) {
    return;
  }
  if (stream.api_request) {
    ServeApi(stream);
  } else if (stream.prefix_size != 0) {
    RespondError(stream,
                 {absl::StatusCode::kInternal, "the request ends in the middle of a message"});
  } else if (stream.exchange != nullptr) {
    stream.exchange->OnHalfClosed();
  } else if (stream.messages == 0) {
    RespondError(stream, {absl::StatusCode::kUnimplemented,
                          "this method takes one request message, but received none"});
  } else if (policy_.ServesNow(stream.account)) {
    Serve(stream);
  }
}

void Http2Connection::OpenWindow(std::size_t bytes) {
  withheld_window_ += bytes;
  if (!policy_.has_waiting() && withheld_window_ != 0) {
    nghttp2_session_consume_connection(session_, std::exchange(withheld_window_, 0));
  }
}

void Http2Connection::Serve(Stream& stream) {
  stream.call->request_bytes = stream.call->request.size();
  policy_.BeginServing(stream.account, stream.call->request_bytes);
  // The stream may be closed before the call returns.
  const Method& method = *stream.method;
  stream.call->counted.emplace(method.counts);
  method.serve(std::move(stream.call));
}

bool Http2Connection::ServeWaiting() {
  bool served = false;
  const auto is_open = [this](std::int32_t id) { return Find(id) != nullptr; };
  // Serve() may reenter this function.
  while (const std::optional<std::int32_t> id = policy_.TakeWaiting(is_open)) {
    if (Stream* const stream = Find(*id); stream != nullptr && !stream->ignores_input) {
      Serve(*stream);
    }
    served = true;
  }
  OpenWindow(0);
  while (page_stream_ == 0 && policy_.AcceptsPage() && !waiting_pages_.empty()) {
    Stream* const stream = Find(waiting_pages_.front());
    waiting_pages_.pop_front();
    if (stream != nullptr) {
      page_stream_ = stream->id;
      Call::Return(std::move(stream->call));
    }
    served = true;
  }
  while (streams_are_writable() && !unblocked_.empty()) {
    Stream* const stream = Find(unblocked_.front());
    unblocked_.pop_front();
    if (stream == nullptr) {
      continue;
    }
    stream->is_queued = false;
    if (stream->is_writable() && stream->exchange != nullptr) {
      stream->awaits_writable = false;
      stream->exchange->OnWritable();
    }
    if (stream->has_acceptable_input()) {
      const std::string buffered_input = std::exchange(stream->buffered_input, {});
      policy_.Release(stream->account, buffered_input.size());
      HandleData(*stream, buffered_input);
      if (stream->half_closed && stream->buffered_input.empty()) {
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
  policy_.DropRequest(found->second->account);
  if (current_ == found->second.get()) {
    current_ = nullptr;
  }
  last_found_ = nullptr;
  streams_.erase(found);
}

}  // namespace lockstep::server::rpc
