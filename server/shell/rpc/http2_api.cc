// Http2Connection: requests for the HTTP API.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "server/shell/rpc/http2_connection.h"
#include "server/shell/rpc/http2_stream.h"

namespace lockstep::server::rpc {
namespace {

absl::Status ToAbsl(const Status& status) { return {status.code, status.text}; }

}  // namespace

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
  } else if (dependencies_.receiving_bytes + data.size() > dependencies_.receiving_bytes_max) {
    request.received = absl::ResourceExhaustedError("too many requests");
  } else {
    request.body.append(data);
    dependencies_.receiving_bytes += data.size();
    stream.receiving += data.size();
    return;
  }
  ReleaseReceived(stream, stream.receiving);
  std::string().swap(request.body);
}

void Http2Connection::ServeApi(Stream& stream) {
  ReleaseReceived(stream, stream.receiving);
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
    return false;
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
