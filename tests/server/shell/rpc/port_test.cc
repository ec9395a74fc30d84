#include "server/shell/rpc/port.h"

#include <gtest/gtest.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <functional>
#include <future>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "tests/server/shell/rpc/http2_client.h"

namespace lockstep::server::rpc {
namespace {

constexpr std::chrono::seconds kTimeout(20);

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
    const auto end = std::chrono::steady_clock::now() + kTimeout;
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

class SlowCall final : public Call {
 public:
  bool is_slow() const override { return true; }
  void Complete() override {
    gate.wait();
    message = std::string(5, '\0');
  }
  std::shared_future<void> gate;
};

void RespondEmpty(std::unique_ptr<Call> call) {
  call->message = std::string(5, '\0');
  Call::Return(std::move(call));
}

TEST(PortTest, SlowResponseDelaysNoOther) {
  std::promise<void> gate;
  PortOptions options;
  options.methods["/slow"] =
      Unary<SlowCall>([opened = gate.get_future().share()](std::unique_ptr<SlowCall> call) {
        call->gate = opened;
        Call::Return(std::move(call));
      });
  options.methods["/quick"] = Unary<Call>(&RespondEmpty);
  Port port(std::move(options));
  SocketClient client(&port);
  const std::int32_t slow = client.http2().Call("/slow", "");
  const std::int32_t quick = client.http2().Call("/quick", "");
  EXPECT_TRUE(client.WaitForResponse(quick));
  EXPECT_FALSE(client.http2().response(slow).closed);
  gate.set_value();
  EXPECT_TRUE(client.WaitForResponse(slow));
}

TEST(PortTest, RequestsOfOneReadAreBatched) {
  constexpr std::size_t kCalls = 100;  // a client's limit until it gets the server's SETTINGS
  std::vector<std::unique_ptr<Call>> gathered;
  std::atomic<std::size_t> largest = 0;
  PortOptions options;
  options.methods["/gather"] =
      Unary<Call>([&](std::unique_ptr<Call> call) { gathered.push_back(std::move(call)); });
  options.after_turn = [&] {
    largest = std::max(largest.load(), gathered.size());
    for (std::unique_ptr<Call>& call : std::exchange(gathered, {})) {
      RespondEmpty(std::move(call));
    }
  };
  Port port(std::move(options));
  SocketClient client(&port);
  std::int32_t last = 0;
  for (std::size_t i = 0; i < kCalls; ++i) {
    last = client.http2().Call("/gather", "");
  }
  EXPECT_TRUE(client.WaitForResponse(last));
  EXPECT_EQ(largest, kCalls);
}

// Ignores all input.
class PassiveExchange final : public Exchange {
 public:
  void OnMessage(std::string) override {}
  void OnHalfClosed() override {}
};

TEST(PortTest, ServerInitiatedMessagesAreSentImmediately) {
  constexpr std::size_t kMessages = 20;
  std::atomic<Client*> sender = nullptr;
  PortOptions options;
  options.methods["/listen"] = {.open = [&sender](Client* client) {
    sender = client;
    return std::make_unique<PassiveExchange>();
  }};
  Port port(std::move(options));
  SocketClient client(&port);
  const std::int32_t stream = client.http2().Call("/listen", "");
  ASSERT_TRUE(client.WaitFor([&] { return !client.http2().response(stream).headers.empty(); }));
  const auto began = std::chrono::steady_clock::now();
  for (std::size_t i = 1; i <= kMessages; ++i) {
    port.Run([&sender] { sender.load()->SendBytes("news"); });
    ASSERT_TRUE(client.WaitFor(
        [&] { return client.http2().response(stream).body.size() == i * Framed("news").size(); }));
  }
  // The messages must not wait for the port's tick, which comes once a second.
  EXPECT_LT(std::chrono::steady_clock::now() - began, std::chrono::seconds(kMessages / 4));
}

TEST(PortTest, StopWaitsForRunningCallsAndSendsTheirResponses) {
  std::promise<std::unique_ptr<Call>> arrived;
  PortOptions options;
  options.methods["/hold"] =
      Unary<Call>([&](std::unique_ptr<Call> call) { arrived.set_value(std::move(call)); });
  auto port = std::make_unique<Port>(std::move(options));
  SocketClient client(port.get());
  const std::int32_t stream = client.http2().Call("/hold", "");
  client.Flush();
  std::unique_ptr<Call> call = arrived.get_future().get();
  std::thread stop([&] { port->Stop(Seconds(20)); });
  EXPECT_TRUE(client.WaitFor([&] { return client.http2().received_goaway(); }));
  RespondEmpty(std::move(call));
  EXPECT_TRUE(client.WaitForResponse(stream));
  stop.join();
}

// Closing a socket with unread input resets the connection, which can discard the last output.
TEST(PortTest, SendsGoawayBeforeClosing) {
  PortOptions options;
  options.methods["/quick"] = Unary<Call>(&RespondEmpty);
  Port port(std::move(options));
  SocketClient client(&port);
  EXPECT_TRUE(client.WaitForResponse(client.http2().Call("/quick", "")));
  client.SendGarbage();
  EXPECT_TRUE(client.WaitFor([&] { return client.http2().received_goaway(); }));
  EXPECT_EQ(client.WaitForClose(), 0);
}

TEST(PortTest, PingTimeoutClosesOnlyConnectionsWithOpenCalls) {
  PortOptions options;
  options.keepalive_interval = Milliseconds(50);
  options.keepalive_timeout = Milliseconds(50);
  options.methods["/quick"] = Unary<Call>(&RespondEmpty);
  Port port(std::move(options));
  SocketClient responsive(&port);
  SocketClient silent(&port);
  SocketClient idle(&port);
  for (SocketClient* const client : {&idle, &silent, &responsive}) {
    if (client != &idle) {
      client->http2().Open("/quick");
    }
    EXPECT_TRUE(client->WaitForResponse(client->http2().Call("/quick", "")));
  }
  // Only a client that reads responds to pings.
  const auto end = std::chrono::steady_clock::now() + std::chrono::milliseconds(1000);
  EXPECT_TRUE(responsive.WaitFor([&] { return std::chrono::steady_clock::now() > end; }));
  for (SocketClient* const client : {&responsive, &idle}) {
    EXPECT_TRUE(client->WaitForResponse(client->http2().Call("/quick", "")));
  }
  EXPECT_TRUE(silent.IsClosed());
}

TEST(PortTest, PingBehindAResponseThatIsBeingReadDoesNotTimeOut) {
  PortOptions options;
  options.keepalive_interval = Milliseconds(50);
  options.keepalive_timeout = Seconds(3);
  options.methods["/large"] = Unary<Call>([](std::unique_ptr<Call> call) {
    AppendMessage(std::string(180'000, 'x'), &call->message);  // fits the socket's buffer
    Call::Return(std::move(call));
  });
  Port port(std::move(options));
  SocketClient client(&port, 1 << 20);
  client.http2().Open("/large");
  const std::int32_t stream = client.http2().Call("/large", "");
  const auto has_ended = [&] {
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
    return client.http2().response(stream).closed;
  };
  EXPECT_TRUE(client.WaitFor(has_ended, 4000));
  EXPECT_FALSE(client.IsClosed());
}

}  // namespace
}  // namespace lockstep::server::rpc
