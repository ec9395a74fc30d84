#include "server/shell/http/open_response.h"

#include <openssl/sha.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <wslay/wslay.h>

#include <array>
#include <cerrno>
#include <cstddef>
#include <optional>
#include <string_view>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "core/assert.h"

namespace lockstep::server {
namespace {

// In one call of Pump(), so that no client keeps the others waiting.
constexpr int kPartsMax = 16;

bool WouldBlock() { return errno == EAGAIN || errno == EINTR; }

// Bytes for a socket that may not take all at once.
class Output {
 public:
  explicit Output(int descriptor) : descriptor_(descriptor) {}

  void Add(std::string_view bytes) { bytes_.append(bytes); }
  bool empty() const { return bytes_.empty(); }

  // False if the client is gone.
  bool Flush() {
    while (sent_ < bytes_.size()) {
      const ssize_t taken =
          send(descriptor_, bytes_.data() + sent_, bytes_.size() - sent_, MSG_NOSIGNAL);
      if (taken < 0) {
        return WouldBlock();
      }
      sent_ += static_cast<std::size_t>(taken);
    }
    std::string().swap(bytes_);
    sent_ = 0;
    return true;
  }

 private:
  const int descriptor_;
  std::string bytes_;
  std::size_t sent_ = 0;
};

class ChunkedResponse final : public OpenResponse {
 public:
  ChunkedResponse(int descriptor, const Headers& headers, const HttpAnswer::Part& first,
                  std::unique_ptr<HttpAnswer> answer)
      : output_(descriptor), answer_(std::move(answer)) {
    output_.Add(
        "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nTransfer-Encoding: "
        "chunked\r\nConnection: close\r\n");
    for (const auto& [name, value] : headers) {
      output_.Add(absl::StrCat(name, ": ", value, "\r\n"));
    }
    output_.Add("\r\n");
    Add(first);
  }

  bool Pump(bool has_left) override {
    has_left_ = has_left;
    is_busy_ = false;
    for (int parts = 0; parts < kPartsMax; ++parts) {
      if (!output_.Flush() || (output_.empty() && has_ended_)) {
        return false;
      }
      if (!output_.empty()) {
        return true;
      }
      const std::optional<HttpAnswer::Part> next = answer_->Next();
      if (!next && !has_left) {
        return true;
      }
      Add(next.value_or(HttpAnswer::Part()));
    }
    is_busy_ = true;
    return true;
  }

  std::uint32_t events() const override {
    return (has_left_ ? 0U : EPOLLRDHUP) | (is_busy_ || !output_.empty() ? EPOLLOUT : 0U);
  }

 private:
  void Add(const HttpAnswer::Part& part) {
    if (!part.text.empty()) {
      output_.Add(absl::StrCat(absl::Hex(part.text.size()), "\r\n", part.text, "\r\n"));
    }
    if (part.is_last) {
      output_.Add("0\r\n\r\n");
      has_ended_ = true;
    }
  }

  Output output_;
  const std::unique_ptr<HttpAnswer> answer_;
  bool has_ended_ = false;
  bool has_left_ = false;
  bool is_busy_ = false;  // there may be more parts
};

std::string AcceptanceOf(const std::string& key) {
  const std::string text = key + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
  std::array<char, SHA_DIGEST_LENGTH> hash{};
  SHA1(reinterpret_cast<const unsigned char*>(text.data()), text.size(),
       reinterpret_cast<unsigned char*>(hash.data()));
  return absl::Base64Escape({hash.data(), hash.size()});
}

class WebSocketResponse final : public OpenResponse {
 public:
  using Serve = std::function<std::unique_ptr<HttpAnswer>(std::string)>;

  WebSocketResponse(int descriptor, const std::string& key, Serve serve)
      : descriptor_(descriptor), output_(descriptor), serve_(std::move(serve)) {
    output_.Add(absl::StrCat(
        "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
        "Sec-WebSocket-Accept: ",
        AcceptanceOf(key), "\r\n\r\n"));
    wslay_event_callbacks callbacks{};
    callbacks.recv_callback = &Read;
    callbacks.send_callback = &Write;
    callbacks.on_msg_recv_callback = &OnMessage;
    CORE_ASSERT(wslay_event_context_server_init(&context_, &callbacks, this) == 0);
    wslay_event_config_set_max_recv_msg_length(context_, HttpAnswer::kSmallBodyBytes - 1);
  }

  ~WebSocketResponse() override { wslay_event_context_free(context_); }
  WebSocketResponse(const WebSocketResponse&) = delete;
  WebSocketResponse& operator=(const WebSocketResponse&) = delete;

  // A client that has left is noticed by reading. One that does not take its messages is not read.
  bool Pump(bool /*has_left*/) override {
    may_read_ = true;
    if (!output_.Flush() || (output_.empty() && wslay_event_want_read(context_) != 0 &&
                             wslay_event_recv(context_) != 0)) {
      return false;
    }
    is_busy_ = false;
    for (int parts = 0; output_.empty() && !is_busy_; is_busy_ = ++parts == kPartsMax) {
      QueuePart();
      if (wslay_event_want_write(context_) == 0) {
        return wslay_event_get_close_sent(context_) == 0;
      }
      if (wslay_event_send(context_) != 0 || !output_.Flush()) {
        return false;
      }
    }
    return true;
  }

  std::uint32_t events() const override {
    return is_busy_ || !output_.empty() ? EPOLLOUT : EPOLLIN;
  }

 private:
  static ssize_t Read(wslay_event_context_ptr context, std::uint8_t* to, std::size_t size, int,
                      void* of) {
    auto& self = *static_cast<WebSocketResponse*>(of);
    errno = EAGAIN;
    const ssize_t read =
        std::exchange(self.may_read_, false) ? recv(self.descriptor_, to, size, 0) : -1;
    if (read > 0) {
      return read;
    }
    wslay_event_set_error(
        context, read < 0 && WouldBlock() ? WSLAY_ERR_WOULDBLOCK : WSLAY_ERR_CALLBACK_FAILURE);
    return -1;
  }

  static ssize_t Write(wslay_event_context_ptr, const std::uint8_t* bytes, std::size_t size, int,
                       void* of) {
    static_cast<WebSocketResponse*>(of)->output_.Add({reinterpret_cast<const char*>(bytes), size});
    return static_cast<ssize_t>(size);
  }

  static void OnMessage(wslay_event_context_ptr, const wslay_event_on_msg_recv_arg* message,
                        void* of) {
    auto& self = *static_cast<WebSocketResponse*>(of);
    if (message->opcode != WSLAY_TEXT_FRAME && message->opcode != WSLAY_BINARY_FRAME) {
      return;
    }
    std::string body(message->msg, message->msg + message->msg_length);
    if (self.answer_ == nullptr) {
      self.answer_ = self.serve_(std::move(body));
    } else {
      self.answer_->Send(std::move(body));
    }
  }

  void QueuePart() {
    const std::optional<HttpAnswer::Part> part =
        answer_ == nullptr || has_ended_ ? std::nullopt : answer_->Next();
    if (!part) {
      return;
    }
    if (const std::size_t size = part->text.size() - (part->text.ends_with('\n') ? 1 : 0);
        size > 0) {
      const wslay_event_msg message{WSLAY_TEXT_FRAME,
                                    reinterpret_cast<const std::uint8_t*>(part->text.data()), size};
      wslay_event_queue_msg(context_, &message);
    }
    if (part->is_last) {
      has_ended_ = true;
      wslay_event_send(context_);  // a close frame would overtake the message
      wslay_event_queue_close(context_, WSLAY_CODE_NORMAL_CLOSURE, nullptr, 0);
    }
  }

  const int descriptor_;
  Output output_;
  const Serve serve_;
  wslay_event_context_ptr context_ = nullptr;
  std::unique_ptr<HttpAnswer> answer_;  // from the first message on
  bool may_read_ = false;               // once in each Pump()
  bool has_ended_ = false;
  bool is_busy_ = false;  // there may be more parts
};

}  // namespace

std::unique_ptr<OpenResponse> RespondInChunks(int descriptor, const OpenResponse::Headers& headers,
                                              const HttpAnswer::Part& first,
                                              std::unique_ptr<HttpAnswer> answer) {
  return std::make_unique<ChunkedResponse>(descriptor, headers, first, std::move(answer));
}

std::unique_ptr<OpenResponse> RespondByWebSocket(
    int descriptor, const std::string& key,
    std::function<std::unique_ptr<HttpAnswer>(std::string body)> serve) {
  return std::make_unique<WebSocketResponse>(descriptor, key, std::move(serve));
}

}  // namespace lockstep::server
