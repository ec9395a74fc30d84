// The messages of a WebSocket (RFC 6455) as the requests and responses of one call to etcd's JSON gateway.

#ifndef LOCKSTEP_SERVER_SHELL_HTTP_WEBSOCKET_H_
#define LOCKSTEP_SERVER_SHELL_HTTP_WEBSOCKET_H_

#include <wslay/wslay.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "server/shell/rpc/http_api.h"

namespace lockstep::server {

// Belongs to one thread.
class WebSocket {
 public:
  // Starts the call with the client's first message.
  using Serve = std::function<std::unique_ptr<HttpResponse>(std::string body)>;

  // Returns the Sec-WebSocket-Accept for a Sec-WebSocket-Key.
  static std::string AcceptKey(const std::string& key);

  // `descriptor` does not block, and outlives this. `received` was read from it after the handshake.
  WebSocket(int descriptor, std::string received, Serve serve);
  ~WebSocket();

  WebSocket(const WebSocket&) = delete;
  WebSocket& operator=(const WebSocket&) = delete;

  // Reads and writes a bounded amount. Returns false once the connection is to be closed.
  bool Pump();
  // The epoll events at which to call Pump() again. It is also due when the call signals new output.
  std::uint32_t events() const;
  // Whether the call has started and has not ended.
  bool has_call() const { return response_ != nullptr && !has_ended_; }
  bool blocks_others() const { return response_ != nullptr && response_->blocks_others(); }
  std::size_t input_bytes() const { return received_.size() + message_.size(); }

 private:
  static ssize_t Read(wslay_event_context_ptr context, std::uint8_t* to, std::size_t size, int,
                      void* user_data);
  static ssize_t Write(wslay_event_context_ptr context, const std::uint8_t* bytes, std::size_t size,
                       int, void* user_data);
  static void OnFrame(wslay_event_context_ptr, const wslay_event_on_frame_recv_start_arg* frame,
                      void* user_data);
  static void OnPayload(wslay_event_context_ptr, const wslay_event_on_frame_recv_chunk_arg* payload,
                        void* user_data);
  static void OnMessage(wslay_event_context_ptr, const wslay_event_on_msg_recv_arg*,
                        void* user_data);
  bool WantsInput() const;
  // Returns false if the call has no response ready.
  bool QueueResponse();

  const int descriptor_;
  std::string received_;
  const Serve serve_;
  wslay_event_context_ptr context_ = nullptr;
  std::unique_ptr<HttpResponse> response_;  // null before the first message
  std::string message_;                     // being received
  bool is_control_frame_ = false;           // the frame being received
  bool may_read_ = false;                   // once in each Pump()
  bool has_ended_ = false;                  // the last response is queued
  bool is_busy_ = false;                    // more responses may be ready
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_HTTP_WEBSOCKET_H_
