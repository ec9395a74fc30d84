// Http2Connection: sending responses, and serving pages and the HTTP API.

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "core/assert.h"
#include "server/node/rpc/call.h"
#include "server/shell/rpc/encodings.h"
#include "server/shell/rpc/http2_callbacks.h"
#include "server/shell/rpc/http2_connection.h"
#include "server/shell/rpc/http2_stream.h"

namespace lockstep::server::rpc {
namespace {

template <std::size_t kName, std::size_t kValue>
nghttp2_nv StaticHeader(const char (&name)[kName], const char (&value)[kValue]) {
  return {reinterpret_cast<std::uint8_t*>(const_cast<char*>(name)),
          reinterpret_cast<std::uint8_t*>(const_cast<char*>(value)), kName - 1, kValue - 1,
          NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE};
}

// nghttp2 copies this header, and keeps it out of the HPACK dynamic table.
nghttp2_nv CopiedHeader(std::string_view name, std::string_view value) {
  return {reinterpret_cast<std::uint8_t*>(const_cast<char*>(name.data())),
          reinterpret_cast<std::uint8_t*>(const_cast<char*>(value.data())), name.size(),
          value.size(), NGHTTP2_NV_FLAG_NO_INDEX};
}

nghttp2_nv GrpcStatus(absl::StatusCode code) {
  if (code == absl::StatusCode::kOk) {
    return StaticHeader("grpc-status", "0");
  }
  static constexpr std::array<const char*, 17> kNumbers = {
      "0", "1", "2", "3", "4", "5", "6", "7", "8", "9", "10", "11", "12", "13", "14", "15", "16"};
  const auto number = static_cast<std::size_t>(code);
  CORE_ASSERT(number < kNumbers.size());
  return CopiedHeader("grpc-status", kNumbers[number]);
}

// A call's status as headers, which point into this object.
class StatusHeaders {
 public:
  explicit StatusHeaders(const Status& status)
      : status_(status), text_(EscapeText(status.text)), detail_(EncodeBytes(status.detail)) {}

  void AddTo(std::vector<nghttp2_nv>* headers) const {
    headers->push_back(GrpcStatus(status_.code));
    headers->push_back(CopiedHeader("grpc-message", text_));
    if (!status_.detail_name.empty()) {
      headers->push_back(CopiedHeader(status_.detail_name, detail_));
    }
  }

 private:
  const Status& status_;
  const std::string text_;
  const std::string detail_;
};

absl::Status ToAbsl(const Status& status) { return {status.code, status.text}; }

}  // namespace

void Http2Connection::Respond(std::unique_ptr<Call> call) {
  if (call->origin.stream == kCheckOrigin) {
    EndCheck(std::move(call->status));
    return;
  }
  if (call->origin.stream == page_stream_) {
    page_stream_ = 0;
  } else {
    policy_.EndServing(call->request_bytes);
  }
  if (Stream* const stream = Find(call->origin.stream)) {
    stream->ignores_input = true;
    stream->last_progress = stream->unread_since = now_;
    // A password proves a user as a token does. jetcd's next call may be queued behind thousands of logins.
    if (stream->account.is_login && call->status.ok()) {
      has_credentials_ = true;
    }
    if (stream->is_page) {
      PageCall& page_call = static_cast<PageCall&>(*call);
      if (!page_call.page) {
        RespondHttpError(*stream, 404);
      } else {
        stream->out = std::move(page_call.page->text);
        policy_.KeepPage(stream->account, stream->out.capacity());
        stream->finished = true;
        stream->CountUnsent();
        RespondHttp(*stream, page_call.page->code, page_call.page->content_type,
                    stream->out.size());
      }
    } else if (call->continuation != nullptr) {
      ContinueAsExchange(*stream, *call);
    } else if (!call->status.ok()) {
      RespondError(*stream, std::move(call->status));
    } else {
      stream->out = std::move(call->message);
      std::string().swap(call->request);
      if (call->tail != nullptr) {
        stream->SendPart(std::move(call->tail));
      }
      stream->finished = true;
      stream->call = std::move(call);  // holds its resources until the response is sent
      stream->CountUnsent();
      StartResponse(*stream);
    }
  }
  ServeWaiting();
}

void Http2Connection::ContinueAsExchange(Stream& stream, Call& call) {
  stream.ignores_input = false;
  stream.deadline = call.deadline;
  if (call.counted) {
    stream.counted_call.emplace(*std::move(call.counted));
  }
  stream.exchange = rpc::Continue(call, &stream);
  StartResponse(stream);
}

void Http2Connection::RespondPage(Stream& stream) {
  if (stream.verb != Stream::Verb::kGet && stream.verb != Stream::Verb::kHead) {
    // Respond after the whole request: curl treats an earlier response as a connection error.
    stream.ignores_input = true;
    stream.refusal = stream.method != nullptr ? 415 : 405;
    return;
  }
  if (dependencies_.pages == nullptr || stream.method != nullptr) {
    RespondHttpError(stream, 404);
    return;
  }
  auto call = std::make_unique<PageCall>(&dependencies_.pages, stream.path);
  if (is_anonymous()) {
    call->ticket = policy_.TakePageTicket(waiting_pages_.size());
    if (call->ticket == nullptr) {
      RespondHttpError(stream, 503);
      return;
    }
  }
  stream.ignores_input = true;
  stream.is_page = true;
  stream.call = std::move(call);
  stream.call->origin = {dependencies_.returns, id_, stream.id};
  waiting_pages_.push_back(stream.id);  // one at a time: pages are large and slow to render
}

void Http2Connection::RespondHttp(Stream& stream, int status, std::string_view type,
                                  std::optional<std::size_t> length) {
  stream.has_responded = true;
  const std::string code = std::to_string(status);
  const std::string bytes = std::to_string(length.value_or(0));
  const auto others = dependencies_.api.Headers(status, type, stream.origin);
  std::vector<nghttp2_nv> headers = {CopiedHeader(":status", code)};
  if (!type.empty()) {
    headers.push_back(CopiedHeader("content-type", type));
  }
  if (length) {
    headers.push_back(CopiedHeader("content-length", bytes));
  }
  for (const auto& [name, value] : others) {
    headers.push_back(CopiedHeader(name, value));
  }
  const nghttp2_data_provider body{.source = {.ptr = &stream},
                                   .read_callback = &Callbacks::ReadData};
  const bool has_body = !type.empty() && stream.verb != Stream::Verb::kHead;
  nghttp2_submit_response(session_, stream.id, headers.data(), headers.size(),
                          has_body ? &body : nullptr);
}

void Http2Connection::RespondHttpError(Stream& stream, int status) {
  stream.ignores_input = true;
  stream.refusal = 0;
  if (stream.refusal_text.empty()) {
    RespondHttp(stream, status, "", 0);
    return;
  }
  stream.out = std::exchange(stream.refusal_text, {});
  stream.finished = true;
  stream.CountUnsent();
  RespondHttp(stream, status, "text/plain", stream.out.size());
}

// Unless the response has begun, sends a single Trailers-Only frame.
void Http2Connection::RespondError(Stream& stream, Status status) {
  stream.ignores_input = true;
  // Free the buffers with their charge: the stream lives as long as the client keeps its half open.
  policy_.DropRequest(stream.account);
  stream.call.reset();
  std::string().swap(stream.message);
  std::string().swap(stream.buffered_input);
  if (stream.exchange != nullptr) {
    // The exchange holds the memory of its unread responses.
    if (stream.waiting_bytes() <= kSmallResponseBytes) {
      stream.exchange.reset();
    }
    stream.Finish(std::move(status));
    return;
  }
  const StatusHeaders end(status);
  std::vector<nghttp2_nv> headers = {StaticHeader(":status", "200"),
                                     StaticHeader("content-type", "application/grpc")};
  end.AddTo(&headers);
  if (stream.encoding == Stream::Encoding::kUnknown) {
    headers.push_back(StaticHeader("grpc-accept-encoding", "identity,deflate,gzip"));
  }
  nghttp2_submit_response(session_, stream.id, headers.data(), headers.size(), nullptr);
}

void Http2Connection::StartResponse(Stream& stream) {
  static const std::array<nghttp2_nv, 2> usual = {
      {StaticHeader(":status", "200"), StaticHeader("content-type", "application/grpc")}};
  const nghttp2_data_provider body{.source = {.ptr = &stream},
                                   .read_callback = &Callbacks::ReadData};
  if (stream.response_headers.empty()) {
    nghttp2_submit_response(session_, stream.id, usual.data(), usual.size(), &body);
    return;
  }
  std::vector<nghttp2_nv> headers(usual.begin(), usual.end());
  for (const auto& [name, value] : stream.response_headers) {
    headers.push_back(CopiedHeader(name, value));
  }
  nghttp2_submit_response(session_, stream.id, headers.data(), headers.size(), &body);
}

std::size_t Http2Connection::FillData(Stream& stream, char* to, std::size_t length,
                                      std::uint32_t* flags) {
  if (int status = 0;
      stream.api_response != nullptr && !stream.finished && stream.waiting_bytes() == 0) {
    NextApiChunk(stream, &status);
  }
  const std::size_t filled = std::min(length, stream.out.size() - stream.sent);
  std::memcpy(to, stream.out.data() + stream.sent, filled);
  stream.sent += filled;
  stream.Refill();
  // Nothing is charged for the buffer of a stream that has no unread responses.
  if (stream.exchange != nullptr && stream.waiting_bytes() == 0 &&
      stream.out.capacity() > kSmallResponseBytes) {
    std::string().swap(stream.out);
    stream.sent = 0;
  }
  stream.last_progress = last_data_sent_ = now_;
  stream.CountUnsent();
  stream.QueueIfUnblocked();
  if (stream.sent == stream.out.size()) {
    if (!stream.finished) {
      stream.deferred = filled == 0;
    } else {
      *flags |= NGHTTP2_DATA_FLAG_EOF;
      if (!stream.is_page) {
        *flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
        SubmitTrailer(stream);
      }
    }
  }
  return filled;
}

void Http2Connection::SubmitTrailer(const Stream& stream) {
  const Status& status = stream.status;
  if (status.ok()) {
    static const nghttp2_nv ok = GrpcStatus(absl::StatusCode::kOk);
    nghttp2_submit_trailer(session_, stream.id, &ok, 1);
    return;
  }
  const StatusHeaders end(status);
  std::vector<nghttp2_nv> trailer;
  end.AddTo(&trailer);
  nghttp2_submit_trailer(session_, stream.id, trailer.data(), trailer.size());
}

void Http2Connection::AppendApiBody(Stream& stream, std::string_view data) {
  HttpRequest& request = *stream.api_request;
  const std::size_t body_max = dependencies_.api.body_bytes_max;
  if (!request.received.ok()) {
    return;
  }
  if (is_anonymous() && request.body.size() + data.size() > kAnonymousMessageBytesMax) {
    request.received = ToAbsl(AdmitAnonymous(stream, request.body.size() + data.size()));
  } else if (request.body.size() + data.size() > body_max) {
    request.received = absl::ResourceExhaustedError(
        absl::StrCat("the request body exceeds the limit of ", body_max, " bytes"));
  } else if (!policy_.TryReceiveBody(stream.account, data.size())) {
    request.received = absl::ResourceExhaustedError("too many requests");
  } else {
    request.body.append(data);
    return;
  }
  policy_.Release(stream.account, stream.account.receiving_bytes);
  std::string().swap(request.body);
}

void Http2Connection::ServeApi(Stream& stream) {
  policy_.Release(stream.account, stream.account.receiving_bytes);
  stream.ignores_input = true;
  stream.is_page = true;
  HttpRequest request = *std::exchange(stream.api_request, std::nullopt);
  request.method = stream.verb == Stream::Verb::kPost ? "POST" : "GET";
  request.peer = *peer_;
  if (request.received.ok()) {
    request.received = ToAbsl(AdmitAnonymous(stream, request.body.size()));
  }
  stream.api_response = dependencies_.api.serve(
      std::move(request),
      [wake = &dependencies_.wake, connection = id_, id = stream.id] { (*wake)(connection, id); });
  Wake(stream.id);
}

void Http2Connection::Wake(std::int32_t id) {
  Stream* const stream = Find(id);
  if (stream == nullptr || stream->api_response == nullptr) {
    return;
  }
  if (stream->has_responded) {
    stream->Resume();  // FillData() fetches the next chunk
  } else if (int status = 0; NextApiChunk(*stream, &status)) {
    RespondHttp(*stream, status, "application/json",
                stream->finished ? std::optional(stream->out.size()) : std::nullopt);
  }
}

bool Http2Connection::NextApiChunk(Stream& stream, int* status) {
  std::optional<HttpResponse::Chunk> chunk = stream.api_response->Next();
  if (!chunk) {
    std::string().swap(stream.out);
    stream.sent = 0;
    return false;
  }
  if (stream.out.empty()) {
    stream.unread_since = now_;
  }
  *status = chunk->code;
  stream.out = std::move(chunk->text);
  stream.sent = 0;
  stream.finished = chunk->is_last;
  stream.last_progress = now_;
  stream.CountUnsent();
  return true;
}

}  // namespace lockstep::server::rpc
