// Http2Connection: ending the calls of clients that have stopped reading or sending.

#include <algorithm>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "net/reason.h"
#include "server/node/rpc/call_policy.h"
#include "server/shell/rpc/http2_connection.h"
#include "server/shell/rpc/http2_stream.h"

namespace lockstep::server::rpc {

bool Http2Connection::is_over_budget() const {
  return usage_.receiving_bytes + usage_.finished_bytes >= dependencies_.buffer_budget_bytes ||
         2 * usage_.streams > dependencies_.streams_max || has_narrow_windows_ ||
         (unsent_unary_bytes_ > kUnsentUnaryBytesMax && !waiting_.empty()) ||
         (!streams_are_writable() && !unblocked_.empty());
}

void Http2Connection::EndIfIncomplete(Stream& stream, bool over_budget) {
  if (now_ - stream.last_progress <= ReadTimeouts().over_budget) {
    return;
  }
  const bool is_incomplete = !stream.half_closed && stream.buffered_input.empty() &&
                             (stream.exchange == nullptr || stream.prefix_size != 0);
  // Plain HTTP always times out, as over HTTP/1.1.
  if (stream.refusal != 0) {
    RespondHttpError(stream, stream.refusal);
  } else if (stream.api_request && !stream.ignores_input) {
    RespondHttpError(stream, 408);
  } else if (!stream.ignores_input && is_incomplete && over_budget) {
    RespondError(stream, stream.TemporaryError(absl::StatusCode::kDeadlineExceeded,
                                               "timed out waiting for the rest of the request"));
  }
}

void Http2Connection::EndIfUnread(Stream& stream, bool over_budget) {
  if (stream.waiting_bytes() == 0) {
    return;
  }
  // With an open window, the stream only waits for its turn on the connection.
  if (nghttp2_session_get_stream_remote_window_size(session_, stream.id) > 0) {
    stream.last_progress = std::max(stream.last_progress, last_data_sent_);
  }
  if (stream.call != nullptr) {
    over_budget =
        stream.call->is_over_budget() || (over_budget && stream.counted > kSmallResponseBytes);
  }
  const std::optional<absl::StatusCode> code = ReadTimeouts().Check(
      {.idle = now_ - stream.last_progress,
       .is_stream = stream.is_exchange() || (stream.api_response != nullptr && !stream.finished),
       .is_over_budget = stream.finished && (over_budget || stream.is_page),
       .blocks_others = stream.blocks_others(),
       .is_repeatable = stream.call == nullptr || stream.call->is_repeatable(),
       .is_overdrawn = dependencies_.is_memory_overdrawn,
       .behind = now_ - stream.unread_since});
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
