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

constexpr std::chrono::seconds kPatience(20);

// A client at the other end of a real socket.
class SocketClient {
 public:
  explicit SocketClient(Port* port) {
    std::array<int, 2> pair{};
    EXPECT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, pair.data()), 0);
    connection_ = pair[0];
    port->Serve(pair[1]);
  }
  ~SocketClient() { close(connection_); }

  Http2Client& http2() { return client_; }

  // Sends what is to be sent with one write.
  void Flush() {
    const std::string bytes = client_.Output();
    EXPECT_EQ(send(connection_, bytes.data(), bytes.size(), MSG_NOSIGNAL),
              static_cast<ssize_t>(bytes.size()));
  }

  // Reads until `holds` holds. False if it does not, or the server hangs up.
  bool WaitFor(const std::function<bool()>& holds) {
    Flush();
    const auto end = std::chrono::steady_clock::now() + kPatience;
    while (!holds()) {
      pollfd ready{.fd = connection_, .events = POLLIN, .revents = 0};
      poll(&ready, 1, 100);
      std::array<char, 65536> bytes;
      const ssize_t length = read(connection_, bytes.data(), bytes.size());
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

  // Reads what has come, and says nothing to it. False if the server has not hung up.
  bool WasLetGo() {
    std::array<char, 65536> bytes;
    ssize_t length = 0;
    while ((length = read(connection_, bytes.data(), bytes.size())) > 0) {
    }
    return length == 0;
  }

  // The error with which the connection ends; 0 if the server has hung up as it should.
  int WaitForTheEnd() {
    std::array<char, 65536> bytes;
    while (true) {
      pollfd ready{.fd = connection_, .events = POLLIN, .revents = 0};
      EXPECT_GT(poll(&ready, 1, 20'000), 0);
      if (const ssize_t length = read(connection_, bytes.data(), bytes.size()); length <= 0) {
        return length == 0 ? 0 : errno;
      }
    }
  }

  // Sends bytes that are no HTTP/2, as many as the connection takes.
  void Babble() {
    const std::string bytes(1 << 20, 'x');
    EXPECT_GT(write(connection_, bytes.data(), bytes.size()), 100'000);
  }

  bool WaitForAnswer(std::int32_t stream) {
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

void AnswerEmpty(std::unique_ptr<Call> call) {
  call->message = std::string(5, '\0');
  Call::Return(std::move(call));
}

TEST(PortTest, NoAnswerWaitsForOneThatTakesLong) {
  std::promise<void> gate;
  PortOptions options;
  options.methods["/slow"] =
      Unary<SlowCall>([opened = gate.get_future().share()](std::unique_ptr<SlowCall> call) {
        call->gate = opened;
        Call::Return(std::move(call));
      });
  options.methods["/quick"] = Unary<Call>(&AnswerEmpty);
  Port port(std::move(options));
  SocketClient client(&port);
  const std::int32_t slow = client.http2().Call("/slow", "");
  const std::int32_t quick = client.http2().Call("/quick", "");
  EXPECT_TRUE(client.WaitForAnswer(quick));
  EXPECT_FALSE(client.http2().response(slow).closed);
  gate.set_value();
  EXPECT_TRUE(client.WaitForAnswer(slow));
}

TEST(PortTest, RequestsOfOneReadAreHandedOnTogether) {
  constexpr std::size_t kCalls = 100;  // as many as a client may make before it knows the server
  std::vector<std::unique_ptr<Call>> gathered;
  std::atomic<std::size_t> largest = 0;
  PortOptions options;
  options.methods["/gather"] =
      Unary<Call>([&](std::unique_ptr<Call> call) { gathered.push_back(std::move(call)); });
  options.after_turn = [&] {
    largest = std::max(largest.load(), gathered.size());
    for (std::unique_ptr<Call>& call : std::exchange(gathered, {})) {
      AnswerEmpty(std::move(call));
    }
  };
  Port port(std::move(options));
  SocketClient client(&port);
  std::int32_t last = 0;
  for (std::size_t i = 0; i < kCalls; ++i) {
    last = client.http2().Call("/gather", "");
  }
  EXPECT_TRUE(client.WaitForAnswer(last));
  EXPECT_EQ(largest, kCalls);
}

// Its client says nothing after the first message.
class Listened final : public Exchange {
 public:
  void OnMessage(std::string) override {}
  void OnHalfClosed() override {}
};

TEST(PortTest, WhatAnExchangeSaysByItselfGoesOutAtOnce) {
  constexpr std::size_t kMessages = 20;
  std::atomic<Client*> told = nullptr;
  PortOptions options;
  options.methods["/listen"] = {.open = [&told](Client* client) {
    told = client;
    return std::make_unique<Listened>();
  }};
  Port port(std::move(options));
  SocketClient client(&port);
  const std::int32_t stream = client.http2().Call("/listen", "");
  ASSERT_TRUE(client.WaitFor([&] { return !client.http2().response(stream).headers.empty(); }));
  const auto began = std::chrono::steady_clock::now();
  for (std::size_t i = 1; i <= kMessages; ++i) {
    port.Run([&told] { told.load()->SendBytes("news"); });
    ASSERT_TRUE(client.WaitFor(
        [&] { return client.http2().response(stream).body.size() == i * Framed("news").size(); }));
  }
  // The port looks after its connections once a second, which is not to be waited for.
  EXPECT_LT(std::chrono::steady_clock::now() - began, std::chrono::seconds(kMessages / 4));
}

TEST(PortTest, AStopWaitsForRunningCallsAndSendsTheirAnswers) {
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
  EXPECT_TRUE(client.WaitFor([&] { return client.http2().told_to_go(); }));
  AnswerEmpty(std::move(call));
  EXPECT_TRUE(client.WaitForAnswer(stream));
  stop.join();
}

// A socket that is closed with unread input takes back what was sent last.
TEST(PortTest, AClientThatIsSentAwayHearsWhy) {
  PortOptions options;
  options.methods["/quick"] = Unary<Call>(&AnswerEmpty);
  Port port(std::move(options));
  SocketClient client(&port);
  EXPECT_TRUE(client.WaitForAnswer(client.http2().Call("/quick", "")));
  client.Babble();
  EXPECT_TRUE(client.WaitFor([&] { return client.http2().told_to_go(); }));
  EXPECT_EQ(client.WaitForTheEnd(), 0);
}

TEST(PortTest, AnUnansweredPingClosesAConnectionExceptBetweenCalls) {
  PortOptions options;
  options.keepalive_interval = Milliseconds(50);
  options.keepalive_timeout = Milliseconds(50);
  options.methods["/quick"] = Unary<Call>(&AnswerEmpty);
  Port port(std::move(options));
  SocketClient responsive(&port);
  SocketClient silent(&port);
  SocketClient idle(&port);
  for (SocketClient* const client : {&idle, &silent, &responsive}) {
    if (client != &idle) {
      client->http2().Open("/quick");
    }
    EXPECT_TRUE(client->WaitForAnswer(client->http2().Call("/quick", "")));
  }
  // Only a client that reads responds to pings.
  const auto end = std::chrono::steady_clock::now() + std::chrono::milliseconds(1000);
  EXPECT_TRUE(responsive.WaitFor([&] { return std::chrono::steady_clock::now() > end; }));
  for (SocketClient* const client : {&responsive, &idle}) {
    EXPECT_TRUE(client->WaitForAnswer(client->http2().Call("/quick", "")));
  }
  EXPECT_TRUE(silent.WasLetGo());
}

}  // namespace
}  // namespace lockstep::server::rpc
