#include "server/shell/rpc/port.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <future>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "tests/server/shell/rpc/socket_client.h"

namespace lockstep::server::rpc {
namespace {

class SlowCall final : public Call {
 public:
  bool is_slow() const override { return true; }
  void Complete() override {
    gate.wait();
    message = std::string(5, '\0');
  }
  std::shared_future<void> gate;
};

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
