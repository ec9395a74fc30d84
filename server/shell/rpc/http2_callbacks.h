// The nghttp2 callbacks of Http2Connection. Internal to its implementation.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_HTTP2_CALLBACKS_H_
#define LOCKSTEP_SERVER_SHELL_RPC_HTTP2_CALLBACKS_H_

#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <utility>

#include "core/assert.h"
#include "server/shell/rpc/counted_allocators.h"
#include "server/shell/rpc/http2_connection.h"
#include "server/shell/rpc/http2_stream.h"

namespace lockstep::server::rpc {

// The rate limit on a client's RST_STREAM frames. Each expired or cancelled call causes one.
inline constexpr std::uint64_t kResetBurst = 20'000;
inline constexpr std::uint64_t kResetsPerSecond = 2000;

// The payload of the PING after a shutdown notice. Its ACK proves that the client has read the notice.
inline constexpr std::array<std::uint8_t, 8> kDrainPing = {'g', 'o', 'o', 'd', 'b', 'y', 'e', '.'};

// The abuse score of a reset that the client provokes. A useless frame scores 1. A high total closes the connection.
inline constexpr int kResetPenalty = 10;

inline constexpr std::size_t kFrameBytes = 60 << 10;  // the largest DATA frame sent
inline constexpr std::size_t kDefaultFrameBytes = 16 << 10;

// These run inside nghttp2's functions, so they may only submit frames.
class Http2Connection::Callbacks {
 public:
  Callbacks() {
    nghttp2_session_callbacks_new(&callbacks_);
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks_, &OnBeginHeaders);
    nghttp2_session_callbacks_set_on_header_callback(callbacks_, &OnHeader);
    nghttp2_session_callbacks_set_on_begin_frame_callback(callbacks_, &OnFrameBegins);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks_, &OnFrame);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks_, &OnData);
    nghttp2_session_callbacks_set_on_frame_send_callback(callbacks_, &OnSent);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks_, &OnClose);
    nghttp2_session_callbacks_set_data_source_read_length_callback(callbacks_, &FrameLength);

    nghttp2_option_new(&options_);
    nghttp2_option_set_no_auto_window_update(options_, 1);
    nghttp2_option_set_no_closed_streams(options_, 1);
    // etcd's clients send what HTTP forbids, such as a URL or "#initially=[...]" as :authority. No header is
    // passed on to another server, and a body ends with its stream.
    nghttp2_option_set_no_http_messaging(options_, 1);
#ifdef LOCKSTEP_NGHTTP2_LIMITS_RESETS
    nghttp2_option_set_stream_reset_rate_limit(options_, kResetBurst, kResetsPerSecond);
#endif
  }

  nghttp2_session* NewSession(Http2Connection* connection) const {
    nghttp2_session* session = nullptr;
    nghttp2_mem allocator = CountingAllocator(&connection->session_bytes_);
    CORE_ASSERT(
        nghttp2_session_server_new3(&session, callbacks_, connection, options_, &allocator) == 0);
    return session;
  }

  // nghttp2 enlarges the connection's buffer to this length, and never shrinks it.
  static ssize_t FrameLength(nghttp2_session*, std::uint8_t, std::int32_t id,
                             std::int32_t session_window, std::int32_t stream_window,
                             std::uint32_t frame_max, void* self) {
    const Stream* const stream = Of(self).Find(id);
    const bool is_large = stream != nullptr && stream->waiting_bytes() > kDefaultFrameBytes;
    return std::min({static_cast<ssize_t>(session_window), static_cast<ssize_t>(stream_window),
                     static_cast<ssize_t>(frame_max),
                     static_cast<ssize_t>(is_large ? kFrameBytes : kDefaultFrameBytes)});
  }

  static ssize_t ReadData(nghttp2_session*, std::int32_t, std::uint8_t* to, std::size_t length,
                          std::uint32_t* flags, nghttp2_data_source* source, void* self) {
    Stream& stream = *static_cast<Stream*>(source->ptr);
    const std::size_t filled = static_cast<Http2Connection*>(self)->FillData(
        stream, reinterpret_cast<char*>(to), length, flags);
    return filled == 0 && stream.deferred ? static_cast<ssize_t>(NGHTTP2_ERR_DEFERRED)
                                          : static_cast<ssize_t>(filled);
  }

 private:
  static Http2Connection& Of(void* self) { return *static_cast<Http2Connection*>(self); }

  // Resets a stream whose call was not served.
  static int Refuse(nghttp2_session* session, std::int32_t stream, std::uint32_t error) {
    nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, stream, error);
    return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
  }

  static int OnFrameBegins(nghttp2_session*, const nghttp2_frame_hd* frame, void* self) {
    // Resets are counted against kResetBurst.
    const bool is_useful = frame->type == NGHTTP2_HEADERS || frame->type == NGHTTP2_DATA ||
                           frame->type == NGHTTP2_RST_STREAM;
    Of(self).abuse_score_ += is_useful ? 0 : 1;
    return 0;
  }

  static int OnBeginHeaders(nghttp2_session* session, const nghttp2_frame* frame, void* self) {
    return frame->headers.cat != NGHTTP2_HCAT_REQUEST || Of(self).BeginStream(frame->hd.stream_id)
               ? 0
               : Refuse(session, frame->hd.stream_id, NGHTTP2_REFUSED_STREAM);
  }
  static int OnHeader(nghttp2_session* session, const nghttp2_frame* frame,
                      const std::uint8_t* name, std::size_t name_size, const std::uint8_t* value,
                      std::size_t value_size, std::uint8_t, void* self) {
    if (!Of(self).CountHeader(frame->hd.stream_id, name_size + value_size)) {
      // gRPC's clients call it RESOURCE_EXHAUSTED.
      return Refuse(session, frame->hd.stream_id, NGHTTP2_ENHANCE_YOUR_CALM);
    }
    Stream* const stream = Of(self).current_;
    if (stream != nullptr && stream->id == frame->hd.stream_id) {  // ignores trailers
      Of(self).HandleHeader(*stream, {reinterpret_cast<const char*>(name), name_size},
                            {reinterpret_cast<const char*>(value), value_size});
    }
    return 0;
  }

  static int OnFrame(nghttp2_session* session, const nghttp2_frame* frame, void* self) {
    Http2Connection& connection = Of(self);
    if (frame->hd.type == NGHTTP2_PING) {
      if ((frame->hd.flags & NGHTTP2_FLAG_ACK) != 0 &&
          std::equal(kDrainPing.begin(), kDrainPing.end(), frame->ping.opaque_data)) {
        nghttp2_submit_goaway(session, NGHTTP2_FLAG_NONE,
                              nghttp2_session_get_last_proc_stream_id(session), NGHTTP2_NO_ERROR,
                              nullptr, 0);
        connection.drain_acked_ = true;
      }
      return 0;
    }
    if (frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA) {
      return 0;
    }
    Stream* const stream = connection.Find(frame->hd.stream_id);
    if (frame->hd.type == NGHTTP2_HEADERS && stream != nullptr &&
        stream == std::exchange(connection.current_, nullptr)) {
      connection.EndHeaders(*stream);
    }
    if ((frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0) {
      if (stream != nullptr) {
        connection.EndRequest(*stream);
      }
    } else if (frame->hd.type == NGHTTP2_DATA && frame->hd.length <= frame->data.padlen) {
      ++connection.abuse_score_;  // padding is no data
    }
    return 0;
  }

  static int OnData(nghttp2_session*, std::uint8_t, std::int32_t id, const std::uint8_t* data,
                    std::size_t length, void* self) {
    Of(self).OpenWindow(length);
    if (Stream* const stream = Of(self).Find(id)) {
      Of(self).HandleData(*stream, {reinterpret_cast<const char*>(data), length});
    }
    return 0;
  }

  static int OnSent(nghttp2_session* session, const nghttp2_frame* frame, void* self) {
    const bool is_response = frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA;
    if (frame->hd.type == NGHTTP2_RST_STREAM && frame->rst_stream.error_code != NGHTTP2_NO_ERROR) {
      Of(self).abuse_score_ += kResetPenalty;
      return 0;
    }
    if (!is_response) {
      return 0;
    }
    Of(self).abuse_score_ = std::max(0, Of(self).abuse_score_ - 4);
    if ((frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0) {
      const Stream* const stream = Of(self).Find(frame->hd.stream_id);
      if (stream != nullptr && !stream->half_closed) {
        // The client need not send the rest.
        nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, stream->id, NGHTTP2_NO_ERROR);
      }
    }
    return 0;
  }

  static int OnClose(nghttp2_session*, std::int32_t id, std::uint32_t, void* self) {
    Of(self).EndStream(id);
    return 0;
  }

  nghttp2_session_callbacks* callbacks_ = nullptr;
  nghttp2_option* options_ = nullptr;
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_HTTP2_CALLBACKS_H_
