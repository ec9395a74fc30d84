#include "server/shell/http/websocket.h"

#include <openssl/sha.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <optional>
#include <utility>

#include "absl/strings/escaping.h"
#include "core/assert.h"

namespace lockstep::server {
namespace {

// Limits one call of Pump(), so that no client starves the others.
constexpr int kResponsesMax = 16;

// Converts the result of recv() or send() to that of a wslay callback.
ssize_t WslayResult(wslay_event_context_ptr context, ssize_t result) {
  if (result > 0) {
    return result;
  }
  const bool would_block = result < 0 && (errno == EAGAIN || errno == EINTR);
  wslay_event_set_error(context, would_block ? WSLAY_ERR_WOULDBLOCK : WSLAY_ERR_CALLBACK_FAILURE);
  return -1;
}

}  // namespace

std::string WebSocket::AcceptKey(const std::string& key) {
  const std::string text = key + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
  std::array<char, SHA_DIGEST_LENGTH> hash{};
  SHA1(reinterpret_cast<const unsigned char*>(text.data()), text.size(),
       reinterpret_cast<unsigned char*>(hash.data()));
  return absl::Base64Escape({hash.data(), hash.size()});
}

WebSocket::WebSocket(int descriptor, std::string received, Serve serve)
    : descriptor_(descriptor), received_(std::move(received)), serve_(std::move(serve)) {
  wslay_event_callbacks callbacks{};
  callbacks.recv_callback = &Read;
  callbacks.send_callback = &Write;
  callbacks.on_msg_recv_callback = &OnMessage;
  // The messages are collected here: wslay would allocate for each fragment, even of one byte.
  callbacks.on_frame_recv_start_callback = &OnFrame;
  callbacks.on_frame_recv_chunk_callback = &OnPayload;
  CORE_ASSERT(wslay_event_context_server_init(&context_, &callbacks, this) == 0);
  wslay_event_config_set_no_buffering(context_, 1);
}

WebSocket::~WebSocket() { wslay_event_context_free(context_); }

bool WebSocket::Pump() {
  may_read_ = true;
  if (WantsInput() && wslay_event_recv(context_) != 0) {
    return false;
  }
  is_busy_ = false;
  for (int responses = 0; responses < kResponsesMax; ++responses) {
    if (wslay_event_send(context_) != 0) {
      return false;
    }
    if (wslay_event_want_write(context_) != 0) {
      return true;
    }
    if (wslay_event_get_close_sent(context_) != 0) {
      return false;
    }
    if (has_ended_) {
      // Not earlier: a close frame overtakes the queued messages.
      wslay_event_queue_close(context_, WSLAY_CODE_NORMAL_CLOSURE, nullptr, 0);
    } else if (!QueueResponse()) {
      return true;
    }
  }
  is_busy_ = true;
  return true;
}

std::uint32_t WebSocket::events() const {
  if (is_busy_ || wslay_event_want_write(context_) != 0 || (WantsInput() && !received_.empty())) {
    return EPOLLOUT;
  }
  return WantsInput() ? EPOLLIN : 0U;
}

// A client is not read while it leaves its responses or pongs unread.
bool WebSocket::WantsInput() const {
  return wslay_event_want_read(context_) != 0 && wslay_event_want_write(context_) == 0 &&
         (response_ == nullptr || response_->accepts_messages());
}

ssize_t WebSocket::Read(wslay_event_context_ptr context, std::uint8_t* to, std::size_t size, int,
                        void* user_data) {
  auto& self = *static_cast<WebSocket*>(user_data);
  if (!std::exchange(self.may_read_, false)) {
    wslay_event_set_error(context, WSLAY_ERR_WOULDBLOCK);
    return -1;
  }
  if (self.received_.empty()) {
    return WslayResult(context, recv(self.descriptor_, to, size, 0));
  }
  const std::size_t copied = self.received_.copy(reinterpret_cast<char*>(to), size);
  self.received_.erase(0, copied).shrink_to_fit();
  return static_cast<ssize_t>(copied);
}

ssize_t WebSocket::Write(wslay_event_context_ptr context, const std::uint8_t* bytes,
                         std::size_t size, int, void* user_data) {
  return WslayResult(
      context, send(static_cast<WebSocket*>(user_data)->descriptor_, bytes, size, MSG_NOSIGNAL));
}

void WebSocket::OnFrame(wslay_event_context_ptr, const wslay_event_on_frame_recv_start_arg* frame,
                        void* user_data) {
  static_cast<WebSocket*>(user_data)->is_control_frame_ = wslay_is_ctrl_frame(frame->opcode) != 0;
}

void WebSocket::OnPayload(wslay_event_context_ptr context,
                          const wslay_event_on_frame_recv_chunk_arg* payload, void* user_data) {
  auto& self = *static_cast<WebSocket*>(user_data);
  if (self.is_control_frame_) {
    return;
  }
  self.message_.append(reinterpret_cast<const char*>(payload->data), payload->data_length);
  if (self.message_.size() >= HttpResponse::kSmallBodyBytes) {
    wslay_event_shutdown_read(context);
    wslay_event_queue_close(context, WSLAY_CODE_MESSAGE_TOO_BIG, nullptr, 0);
  }
}

void WebSocket::OnMessage(wslay_event_context_ptr, const wslay_event_on_msg_recv_arg*,
                          void* user_data) {
  auto& self = *static_cast<WebSocket*>(user_data);
  if (self.is_control_frame_ || self.message_.size() >= HttpResponse::kSmallBodyBytes) {
    return;
  }
  std::string body = std::exchange(self.message_, {});
  if (self.response_ == nullptr) {
    self.response_ = self.serve_(std::move(body));
  } else {
    self.response_->Send(std::move(body));
  }
}

bool WebSocket::QueueResponse() {
  const std::optional<HttpResponse::Chunk> chunk =
      response_ == nullptr ? std::nullopt : response_->Next();
  if (!chunk) {
    return false;
  }
  if (const std::size_t size = chunk->text.size() - (chunk->text.ends_with('\n') ? 1 : 0);
      size > 0) {
    const wslay_event_msg message{WSLAY_TEXT_FRAME,
                                  reinterpret_cast<const std::uint8_t*>(chunk->text.data()), size};
    wslay_event_queue_msg(context_, &message);
  }
  has_ended_ = chunk->is_last;
  return true;
}

}  // namespace lockstep::server
