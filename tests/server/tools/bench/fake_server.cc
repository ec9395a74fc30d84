#include "tests/server/tools/bench/fake_server.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <nghttp2/nghttp2.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <map>
#include <stdexcept>
#include <string_view>
#include <utility>

#include "server/node/rpc/call.h"

namespace lockstep::server::bench {
namespace {

struct Stream {
  std::string path;
  std::string request;
  Reply reply;
  std::string body;
  std::size_t sent = 0;
};

struct ServerSession {
  const FakeServer::Handler* handler = nullptr;
  std::map<std::int32_t, Stream> streams;
  bool hang_up = false;
};

std::string Framed(const Reply& reply) {
  std::string body(rpc::Prefix::kBytes, '\0');
  rpc::Prefix{.length = static_cast<std::uint32_t>(reply.message.size())}.Write(body.data());
  body += reply.message;
  if (reply.truncated) {
    body.pop_back();
  }
  return body;
}

nghttp2_nv Header(std::string_view name, std::string_view value) {
  return {reinterpret_cast<std::uint8_t*>(const_cast<char*>(name.data())),
          reinterpret_cast<std::uint8_t*>(const_cast<char*>(value.data())), name.size(),
          value.size(), NGHTTP2_NV_FLAG_NONE};
}

ssize_t ReadBody(nghttp2_session* session, std::int32_t id, std::uint8_t* buffer,
                 std::size_t length, std::uint32_t* flags, nghttp2_data_source* source, void*) {
  Stream& stream = *static_cast<Stream*>(source->ptr);
  const std::size_t size = std::min(length, stream.body.size() - stream.sent);
  std::memcpy(buffer, stream.body.data() + stream.sent, size);
  stream.sent += size;
  if (stream.sent == stream.body.size()) {
    *flags |= NGHTTP2_DATA_FLAG_EOF;
    if (!stream.reply.grpc_status.empty()) {
      *flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
      const std::array<nghttp2_nv, 2> trailers = {
          Header("grpc-status", stream.reply.grpc_status),
          Header("grpc-message", stream.reply.grpc_message)};
      nghttp2_submit_trailer(session, id, trailers.data(), trailers.size());
    }
  }
  return static_cast<ssize_t>(size);
}

int OnHeader(nghttp2_session*, const nghttp2_frame* frame, const std::uint8_t* name,
             std::size_t name_size, const std::uint8_t* value, std::size_t value_size, std::uint8_t,
             void* user) {
  if (std::string(reinterpret_cast<const char*>(name), name_size) == ":path") {
    static_cast<ServerSession*>(user)->streams[frame->hd.stream_id].path.assign(
        reinterpret_cast<const char*>(value), value_size);
  }
  return 0;
}

int OnData(nghttp2_session*, std::uint8_t, std::int32_t id, const std::uint8_t* data,
           std::size_t size, void* user) {
  static_cast<ServerSession*>(user)->streams[id].request.append(reinterpret_cast<const char*>(data),
                                                                size);
  return 0;
}

int OnFrame(nghttp2_session* session, const nghttp2_frame* frame, void* user) {
  ServerSession& client = *static_cast<ServerSession*>(user);
  const bool whole = frame->hd.type == NGHTTP2_DATA && (frame->hd.flags & NGHTTP2_FLAG_END_STREAM);
  if (!whole) {
    return 0;
  }
  Stream& stream = client.streams[frame->hd.stream_id];
  stream.reply = (*client.handler)(stream.path, stream.request.substr(rpc::Prefix::kBytes));
  client.hang_up = client.hang_up || stream.reply.hang_up;
  if (stream.reply.stay_silent || stream.reply.hang_up) {
    return 0;
  }
  stream.body = Framed(stream.reply);
  const std::array<nghttp2_nv, 2> headers = {Header(":status", stream.reply.http_status),
                                             Header("content-type", "application/grpc")};
  nghttp2_data_provider body{};
  body.source.ptr = &stream;
  body.read_callback = &ReadBody;
  nghttp2_submit_response(session, frame->hd.stream_id, headers.data(), headers.size(), &body);
  return 0;
}

int OnClose(nghttp2_session*, std::int32_t id, std::uint32_t, void* user) {
  static_cast<ServerSession*>(user)->streams.erase(id);
  return 0;
}

// Sends the session's pending output. Returns false if the connection is lost.
bool Send(nghttp2_session* session, int fd) {
  const std::uint8_t* piece = nullptr;
  for (ssize_t size = 0; (size = nghttp2_session_mem_send(session, &piece)) > 0;) {
    for (ssize_t sent = 0; sent < size;) {
      const ssize_t now =
          send(fd, piece + sent, static_cast<std::size_t>(size - sent), MSG_NOSIGNAL);
      if (now < 0) {
        return false;
      }
      sent += now;
    }
  }
  return true;
}

void ServeConnection(int fd, const FakeServer::Handler& handler,
                     const std::atomic<bool>& stopping) {
  ServerSession client{.handler = &handler, .streams = {}};
  nghttp2_session_callbacks* callbacks = nullptr;
  nghttp2_session_callbacks_new(&callbacks);
  nghttp2_session_callbacks_set_on_header_callback(callbacks, &OnHeader);
  nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, &OnData);
  nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, &OnFrame);
  nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, &OnClose);
  nghttp2_session* session = nullptr;
  nghttp2_session_server_new(&session, callbacks, &client);
  nghttp2_submit_settings(session, NGHTTP2_FLAG_NONE, nullptr, 0);
  std::array<std::uint8_t, 65536> buffer{};
  while (!stopping && !client.hang_up && Send(session, fd)) {
    pollfd ready{fd, POLLIN, 0};
    if (poll(&ready, 1, 10) <= 0) {
      continue;
    }
    const ssize_t size = read(fd, buffer.data(), buffer.size());
    if (size <= 0 ||
        nghttp2_session_mem_recv(session, buffer.data(), static_cast<std::size_t>(size)) < 0) {
      break;
    }
  }
  nghttp2_session_del(session);
  nghttp2_session_callbacks_del(callbacks);
  close(fd);
}

}  // namespace

FakeServer::FakeServer(Handler handler) : handler_(std::move(handler)) {
  listener_ = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  socklen_t size = sizeof(address);
  auto* const generic = reinterpret_cast<sockaddr*>(&address);
  if (bind(listener_, generic, size) != 0 || listen(listener_, 10) != 0 ||
      getsockname(listener_, generic, &size) != 0) {
    throw std::runtime_error("no port");
  }
  address_ = {"127.0.0.1", ntohs(address.sin_port)};
  thread_ = std::thread([this] { Serve(); });
}

FakeServer::~FakeServer() {
  stopping_ = true;
  thread_.join();
  close(listener_);
}

void FakeServer::Serve() {
  while (!stopping_) {
    pollfd ready{listener_, POLLIN, 0};
    if (poll(&ready, 1, 10) > 0) {
      const int fd = accept(listener_, nullptr, nullptr);
      const int yes = 1;
      setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof(yes));
      ServeConnection(fd, handler_, stopping_);
    }
  }
}

}  // namespace lockstep::server::bench
