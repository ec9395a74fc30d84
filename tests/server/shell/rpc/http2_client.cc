#include "tests/server/shell/rpc/http2_client.h"

#include <algorithm>
#include <array>
#include <cstring>

#include "core/assert.h"
#include "server/node/rpc/call.h"

namespace lockstep::server::rpc {
namespace {

nghttp2_nv Header(std::string_view name, std::string_view value) {
  return {reinterpret_cast<std::uint8_t*>(const_cast<char*>(name.data())),
          reinterpret_cast<std::uint8_t*>(const_cast<char*>(value.data())), name.size(),
          value.size(), NGHTTP2_NV_FLAG_NONE};
}

}  // namespace

Http2Client::Http2Client(std::uint32_t window) {
  nghttp2_session_callbacks* callbacks = nullptr;
  nghttp2_session_callbacks_new(&callbacks);
  nghttp2_session_callbacks_set_on_header_callback(
      callbacks, [](nghttp2_session*, const nghttp2_frame* frame, const std::uint8_t* name,
                    std::size_t name_size, const std::uint8_t* value, std::size_t value_size,
                    std::uint8_t, void* self) {
        static_cast<Http2Client*>(self)
            ->responses_[frame->hd.stream_id]
            .headers[std::string(reinterpret_cast<const char*>(name), name_size)] =
            std::string(reinterpret_cast<const char*>(value), value_size);
        return 0;
      });
  nghttp2_session_callbacks_set_on_data_chunk_recv_callback(
      callbacks, [](nghttp2_session* session, std::uint8_t, std::int32_t stream,
                    const std::uint8_t* data, std::size_t length, void* self) {
        static_cast<Http2Client*>(self)->responses_[stream].body.append(
            reinterpret_cast<const char*>(data), length);
        nghttp2_session_consume_connection(session, length);
        return 0;
      });
  nghttp2_session_callbacks_set_on_stream_close_callback(
      callbacks, [](nghttp2_session*, std::int32_t stream, std::uint32_t error, void* self) {
        Response& response = static_cast<Http2Client*>(self)->responses_[stream];
        response.closed = true;
        response.error = error;
        return 0;
      });
  nghttp2_session_callbacks_set_on_frame_recv_callback(
      callbacks, [](nghttp2_session*, const nghttp2_frame* frame, void* self) {
        static_cast<Http2Client*>(self)->received_goaway_ |= frame->hd.type == NGHTTP2_GOAWAY;
        return 0;
      });
  nghttp2_option* option = nullptr;
  nghttp2_option_new(&option);
  nghttp2_option_set_no_auto_window_update(option, 1);
  nghttp2_option_set_no_http_messaging(option, 1);  // lets tests violate HTTP semantics
  nghttp2_session_client_new2(&session_, callbacks, this, option);
  nghttp2_option_del(option);
  nghttp2_session_callbacks_del(callbacks);
  const nghttp2_settings_entry setting{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, window};
  nghttp2_submit_settings(session_, NGHTTP2_FLAG_NONE, &setting, 1);
}

Http2Client::~Http2Client() { nghttp2_session_del(session_); }

ssize_t Http2Client::Read(nghttp2_session*, std::int32_t, std::uint8_t* to, std::size_t length,
                          std::uint32_t* flags, nghttp2_data_source* source, void*) {
  Body& body = *static_cast<Body*>(source->ptr);
  const std::size_t taken = std::min(length, body.bytes.size());
  std::memcpy(to, body.bytes.data(), taken);
  body.bytes.erase(0, taken);
  if (body.bytes.empty() && body.ended) {
    *flags |= NGHTTP2_DATA_FLAG_EOF;
  } else if (taken == 0) {
    body.deferred = true;
    return NGHTTP2_ERR_DEFERRED;
  }
  return static_cast<ssize_t>(taken);
}

std::int32_t Http2Client::Open(const std::string& path, const Headers& more,
                               const std::string& method, const std::string& content_type) {
  std::vector<nghttp2_nv> headers = {Header(":method", method), Header(":scheme", "http"),
                                     Header(":authority", "test"), Header(":path", path),
                                     Header("content-type", content_type)};
  for (const auto& [name, value] : more) {
    headers.push_back(Header(name, value));
  }
  auto body = std::make_unique<Body>();
  const nghttp2_data_provider provider{.source = {.ptr = body.get()}, .read_callback = &Read};
  const std::int32_t stream =
      nghttp2_submit_request(session_, nullptr, headers.data(), headers.size(), &provider, nullptr);
  CORE_ASSERT(stream > 0);
  bodies_[stream] = std::move(body);
  return stream;
}

void Http2Client::Write(std::int32_t stream, std::string_view bytes, bool end) {
  Body& body = *bodies_.at(stream);
  body.bytes.append(bytes);
  body.ended = end;
  if (std::exchange(body.deferred, false)) {
    nghttp2_session_resume_data(session_, stream);
  }
}

std::int32_t Http2Client::Call(const std::string& path, std::string_view message,
                               const Headers& more) {
  return CallRaw(path, Framed(message), more);
}

std::int32_t Http2Client::CallRaw(const std::string& path, std::string_view body,
                                  const Headers& more) {
  const std::int32_t stream = Open(path, more);
  Write(stream, body, true);
  return stream;
}

void Http2Client::Cancel(std::int32_t stream) {
  nghttp2_submit_rst_stream(session_, NGHTTP2_FLAG_NONE, stream, NGHTTP2_CANCEL);
}

void Http2Client::GrantWindow(std::int32_t stream, std::int32_t bytes) {
  nghttp2_submit_window_update(session_, NGHTTP2_FLAG_NONE, stream, bytes);
}

std::string Http2Client::Output() {
  std::string output;
  const std::uint8_t* frame = nullptr;
  for (ssize_t length = 0; (length = nghttp2_session_mem_send(session_, &frame)) > 0;) {
    output.append(reinterpret_cast<const char*>(frame), static_cast<std::size_t>(length));
  }
  return output;
}

void Http2Client::Input(std::string_view bytes) {
  nghttp2_session_mem_recv(session_, reinterpret_cast<const std::uint8_t*>(bytes.data()),
                           bytes.size());
}

std::string Frame(std::uint8_t type, std::uint8_t flags, std::int32_t stream,
                  std::string_view payload) {
  std::string frame(9, '\0');
  for (std::size_t i = 0; i < 3; ++i) {
    frame[i] = static_cast<char>(payload.size() >> (16 - 8 * i));
  }
  frame[3] = static_cast<char>(type);
  frame[4] = static_cast<char>(flags);
  for (std::size_t i = 0; i < 4; ++i) {
    frame[5 + i] = static_cast<char>(stream >> (24 - 8 * i));
  }
  return frame.append(payload);
}

std::string Framed(std::string_view message, bool compressed) {
  std::string framed(Prefix::kBytes, '\0');
  Prefix{.compressed = compressed, .length = static_cast<std::uint32_t>(message.size())}.Write(
      framed.data());
  return framed.append(message);
}

}  // namespace lockstep::server::rpc
