// What the tests of Port share: a client on a real socket, and trivial methods.

#ifndef LOCKSTEP_TESTS_SERVER_SHELL_RPC_SOCKET_CLIENT_H_
#define LOCKSTEP_TESTS_SERVER_SHELL_RPC_SOCKET_CLIENT_H_

#include <gtest/gtest.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "server/shell/rpc/port.h"
#include "tests/server/shell/rpc/http2_client.h"

namespace lockstep::server::rpc {

// A client at the other end of a real socket.
class SocketClient {
 public:
  explicit SocketClient(Port* port, std::uint32_t window = 65535) : client_(window) {
    std::array<int, 2> pair{};
    EXPECT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, pair.data()), 0);
    connection_ = pair[0];
    port->Serve(pair[1]);
  }
  ~SocketClient() { close(connection_); }

  Http2Client& http2() { return client_; }

  // Sends all pending output in one write.
  void Flush() {
    const std::string bytes = client_.Output();
    EXPECT_EQ(send(connection_, bytes.data(), bytes.size(), MSG_NOSIGNAL),
              static_cast<ssize_t>(bytes.size()));
  }

  // Reads until `holds` is true. Returns false on timeout, or if the server closes the connection first.
  bool WaitFor(const std::function<bool()>& holds, std::size_t bytes_per_read = 65536) {
    Flush();
    const auto end = std::chrono::steady_clock::now() + std::chrono::seconds(20);
    while (!holds()) {
      pollfd ready{.fd = connection_, .events = POLLIN, .revents = 0};
      poll(&ready, 1, 100);
      std::array<char, 65536> bytes;
      const ssize_t length = read(connection_, bytes.data(), bytes_per_read);
      if (length == 0 || std::chrono::steady_clock::now() > end) {
        return holds();
      }
      if (length > 0) {
        client_.Input({bytes.data(), static_cast<std::size_t>(length)});
        Flush();
      }
    }
    return true;
  }

  // Discards pending input. Returns true if the server has closed the connection.
  bool IsClosed() {
    std::array<char, 65536> bytes;
    ssize_t length = 0;
    while ((length = read(connection_, bytes.data(), bytes.size())) > 0) {
    }
    return length == 0;
  }

  // Waits for the connection to close. Returns 0 for an orderly close, or else errno.
  int WaitForClose() {
    std::array<char, 65536> bytes;
    while (true) {
      pollfd ready{.fd = connection_, .events = POLLIN, .revents = 0};
      EXPECT_GT(poll(&ready, 1, 20'000), 0);
      if (const ssize_t length = read(connection_, bytes.data(), bytes.size()); length <= 0) {
        return length == 0 ? 0 : errno;
      }
    }
  }

  // Fills the socket buffer with bytes that are not HTTP/2.
  void SendGarbage() {
    const std::string bytes(1 << 20, 'x');
    EXPECT_GT(write(connection_, bytes.data(), bytes.size()), 100'000);
  }

  bool WaitForResponse(std::int32_t stream) {
    return WaitFor([&] { return client_.response(stream).closed; }) &&
           client_.response(stream).headers["grpc-status"] == "0";
  }

 private:
  Http2Client client_;
  int connection_ = -1;
};

inline void RespondEmpty(std::unique_ptr<Call> call) {
  call->message = std::string(5, '\0');
  Call::Return(std::move(call));
}

// Ignores all input.
class PassiveExchange final : public Exchange {
 public:
  void OnMessage(std::string) override {}
  void OnHalfClosed() override {}
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_TESTS_SERVER_SHELL_RPC_SOCKET_CLIENT_H_
