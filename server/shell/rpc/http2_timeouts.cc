// Http2Connection: reports the calls whose clients have stopped reading or sending to CallPolicy, and ends those that it names.

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "net/reason.h"
#include "server/node/port/call_policy.h"
#include "server/shell/rpc/http2_connection.h"
#include "server/shell/rpc/http2_stream.h"

namespace lockstep::server::rpc {

void Http2Connection::EndIfIncomplete(Stream& stream, bool are_buffers_full) {
  const Duration idle = now_ - stream.last_progress;
  if (stream.refusal != 0 || (stream.api_request && !stream.ignores_input)) {
    if (policy_.HasRequestTimedOut(idle)) {
      RespondHttpError(stream, stream.refusal != 0 ? stream.refusal : 408);
    }
  } else if (!stream.ignores_input && !stream.half_closed && stream.buffered_input.empty() &&
             (stream.exchange == nullptr || stream.prefix_size != 0)) {
    if (Status end = policy_.CheckIncomplete(stream.account, idle, are_buffers_full); !end.ok()) {
      RespondError(stream, std::move(end));
    }
  }
}

void Http2Connection::EndIfUnread(Stream& stream, bool are_buffers_full) {
  if (stream.waiting_bytes() == 0) {
    return;
  }
  // With an open window, the stream only waits for its turn on the connection.
  if (nghttp2_session_get_stream_remote_window_size(session_, stream.id) > 0) {
    stream.last_progress = std::max(stream.last_progress, last_data_sent_);
  }
  const std::optional<absl::StatusCode> code = policy_.CheckUnread(
      stream.account,
      {.idle = now_ - stream.last_progress,
       .behind = now_ - stream.unread_since,
       .is_stream = stream.is_exchange() || (stream.api_response != nullptr && !stream.finished),
       .is_finished = stream.finished,
       .is_page = stream.is_page,
       .blocks_others = stream.blocks_others(),
       .response = stream.call.get()},
      are_buffers_full);
  if (!code) {
    return;
  }
  stream.Finish({.code = *code});
  stream.status.code = *code;
  if (code == absl::StatusCode::kDataLoss) {
    // Trailers need no flow-control window, and precede queued data.
    stream.status.text = std::string(net::EtcdError(Reason::kResponseDropped).message());
    SubmitTrailer(stream);
  } else {
    nghttp2_submit_rst_stream(
        session_, NGHTTP2_FLAG_NONE, stream.id,
        code == absl::StatusCode::kCancelled ? NGHTTP2_CANCEL : NGHTTP2_INTERNAL_ERROR);
  }
  // Release the memory now. The stream lives until its last frame is sent, which a full socket prevents.
  stream.parts.clear();
  std::string().swap(stream.out);
  stream.sent = stream.unencoded_bytes = 0;
  stream.exchange.reset();
  stream.call.reset();
  stream.api_response.reset();
  stream.CountUnsent();
}

}  // namespace lockstep::server::rpc
