// A port with several event loops: how it spreads connections, that its limits span the loops, and when a loop sleeps.

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <future>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "core/assert.h"
#include "server/shell/rpc/loop_load.h"
#include "server/shell/rpc/port.h"
#include "tests/server/shell/rpc/socket_client.h"

namespace lockstep::server::rpc {
namespace {

TEST(LoopLoadTest, PastWorkFades) {
  BusyMeter meter;
  Instant now = Instant() + Seconds(100);
  for (int i = 0; i < 1000; ++i) {
    now = now + Milliseconds(10);
    meter.Add(Milliseconds(5), now);
  }
  EXPECT_NEAR(meter.Utilization(now), 0.5, 0.02);
  EXPECT_LT(meter.Utilization(now + Seconds(5)), 0.02);
  EXPECT_EQ(meter.Utilization(now + Seconds(1000)), 0);
}

TEST(LoopLoadTest, ABurstOfConnectionsAvoidsABusyLoopAndIsSpreadOverTheOthers) {
  std::array<LoopLoad, 3> loops = {
      {{.utilization = 0.8, .connections = 1}, {.utilization = 0, .connections = 20}, {}}};
  for (int i = 0; i < 80; ++i) {
    ++loops[LeastLoaded(loops)].connections;
  }
  EXPECT_EQ(loops[0].connections, 1U);
  EXPECT_EQ(loops[1].connections, 50U);
  EXPECT_EQ(loops[2].connections, 50U);
}

class PortLoopsTest : public testing::Test {
 protected:
  static constexpr std::size_t kLoops = 3;

  PortLoopsTest() {
    options_.methods["/quick"] = Unary<Call>(&RespondEmpty);
    options_.methods["/listen"] = {
        .open = [](Client*) { return std::make_unique<PassiveExchange>(); }};
  }

  void Start() {
    std::vector<PortOptions> loops(kLoops, options_);
    for (std::size_t i = 0; i < kLoops; ++i) {
      loops[i].methods["/loop"] = Unary<Call>([i](std::unique_ptr<Call> call) {
        AppendMessage(std::to_string(i), &call->message);
        Call::Return(std::move(call));
      });
    }
    port_ = std::make_unique<Port>(std::move(loops));
  }

  // Returns a new client, and the loop that serves it.
  std::pair<SocketClient*, std::size_t> Connect() {
    SocketClient& client = clients_.emplace_back(port_.get());
    const std::int32_t stream = client.http2().Call("/loop", "");
    EXPECT_TRUE(client.WaitForResponse(stream));
    return {&client, std::stoul(client.http2().response(stream).body.substr(Prefix::kBytes))};
  }

  // Returns one client for each loop.
  std::array<SocketClient*, kLoops> ConnectToEachLoop() {
    std::array<SocketClient*, kLoops> found = {};
    while (std::ranges::count(found, nullptr) > 0 && clients_.size() < 200) {
      const auto [client, loop] = Connect();
      found.at(loop) = client;
    }
    CORE_ASSERT(std::ranges::count(found, nullptr) == 0);
    return found;
  }

  // Sends the first 10,000 bytes of a request of `bytes`, and waits until the port has read them.
  static std::int32_t BeginUpload(SocketClient& client, std::size_t bytes) {
    const std::int32_t stream = client.http2().Open("/quick");
    client.http2().Write(stream, Framed(std::string(bytes, 'x')).substr(0, 10'000), false);
    client.Flush();
    EXPECT_TRUE(client.WaitForResponse(client.http2().Call("/quick", "")));
    return stream;
  }

  MemoryLedger ledger_{64 << 20, 1 << 20};
  PortOptions options_;
  std::atomic<int> count_ = 0;
  std::unique_ptr<Port> port_;
  std::deque<SocketClient> clients_;
};

TEST_F(PortLoopsTest, EachLoopServesAndDrainsItsConnections) {
  Start();
  const auto clients = ConnectToEachLoop();
  std::thread drain([this] { port_->Drain(Seconds(20)); });
  for (SocketClient& client : clients_) {
    EXPECT_TRUE(client.WaitFor([&] { return client.http2().received_goaway(); }));
  }
  drain.join();
  EXPECT_GT(port_->traffic().received_bytes, clients.size() * 24);
}

TEST_F(PortLoopsTest, TasksRunUntilEveryLoopHasStopped) {
  Start();
  const SocketClient* const last = ConnectToEachLoop().back();
  std::thread stop([this] { port_->Stop(Seconds(20)); });
  for (SocketClient& client : clients_) {
    if (&client != last) {
      EXPECT_TRUE(client.WaitFor([&] { return client.http2().received_goaway(); }));
      client.Flush();
    }
  }
  std::this_thread::sleep_for(std::chrono::milliseconds(200));  // the first loop is drained
  const auto has_run = std::make_shared<std::promise<void>>();
  port_->Run([has_run] { has_run->set_value(); });
  EXPECT_EQ(has_run->get_future().wait_for(std::chrono::seconds(10)), std::future_status::ready);
  clients_.clear();
  stop.join();
}

TEST_F(PortLoopsTest, ConcurrentClientsGetTheirOwnSlowResponses) {
  class SlowEcho final : public Call {
    bool is_slow() const override { return true; }
    void Complete() override { AppendMessage(request, &message); }
  };
  options_.methods["/echo"] = Unary<SlowEcho>(&Call::Return);
  Start();
  std::vector<std::thread> threads;
  for (SocketClient* const client : ConnectToEachLoop()) {
    threads.emplace_back([client, text = std::to_string(threads.size())] {
      for (int i = 0; i < 200; ++i) {
        const std::int32_t stream = client->http2().Call("/echo", text);
        ASSERT_TRUE(client->WaitForResponse(stream));
        EXPECT_EQ(client->http2().response(stream).body, Framed(text));
      }
    });
  }
  for (std::thread& thread : threads) {
    thread.join();
  }
}

TEST_F(PortLoopsTest, IncompleteRequestsOfAllLoopsShareOneLimit) {
  options_.receiving_bytes_max = 15'000;
  Start();
  const auto clients = ConnectToEachLoop();
  const std::int32_t first = BeginUpload(*clients[0], 12'000);
  const std::int32_t second = BeginUpload(*clients[1], 12'000);
  EXPECT_FALSE(clients[0]->http2().response(first).closed);
  EXPECT_EQ(clients[1]->http2().response(second).headers["grpc-status"], "8");
}

TEST_F(PortLoopsTest, UploadsOfAllLoopsTakeTurns) {
  constexpr std::size_t kBytes = 50'000;
  options_.upload_budget_bytes = 1;
  Start();
  const auto clients = ConnectToEachLoop();
  std::vector<std::int32_t> streams;
  for (SocketClient* const client : clients) {
    streams.push_back(client->http2().Call("/quick", std::string(kBytes, 'x')));
  }
  BeginUpload(*Connect().first, 12'000);  // exhausts the budget
  for (SocketClient* const client : clients) {
    client->Flush();
  }
  for (std::size_t i = 0; i < kLoops; ++i) {
    EXPECT_TRUE(clients[i]->WaitForResponse(streams[i]));
  }
}

TEST_F(PortLoopsTest, AnonymousConnectionsOfAllLoopsShareOneBudget) {
  options_.anonymous.requires_credentials = [] { return true; };
  options_.anonymous_bytes_max = 20 << 10;  // for ten connections that have sent nothing
  options_.anonymous.on_closed = [this](std::size_t closed) { count_ += static_cast<int>(closed); };
  Start();
  for (int i = 0; i < 21; ++i) {
    clients_.emplace_back(port_.get());
  }
  const auto end = std::chrono::steady_clock::now() + std::chrono::seconds(20);
  while (std::ranges::count_if(clients_, &SocketClient::IsClosed) < 11 || count_ < 11) {
    ASSERT_LT(std::chrono::steady_clock::now(), end);
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
}

TEST_F(PortLoopsTest, GrowingDataClosesTheNewestConnectionsOfAnIdlePort) {
  options_.memory = &ledger_;
  options_.keepalive_interval = {};
  Start();
  while (clients_.size() < 200) {
    Connect();
  }
  std::this_thread::sleep_for(std::chrono::milliseconds(1500));  // until the loops are idle
  const MemoryHold data(ledger_.meter(MemoryAccount::kData), 40 << 20);
  EXPECT_EQ(clients_.back().WaitForClose(), 0);
  while (ledger_.used(MemoryAccount::kConnections) >
         ledger_.Attainable(MemoryAccount::kConnections) + ledger_.budget().connection_overshoot) {
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
  std::vector<bool> is_closed;
  for (SocketClient& client : clients_) {
    is_closed.insert(is_closed.begin(), client.IsClosed());
  }
  EXPECT_FALSE(is_closed.back());
  EXPECT_TRUE(std::is_sorted(is_closed.rbegin(), is_closed.rend()));
}

TEST_F(PortLoopsTest, AnIdleLoopSleepsUntilTheDeadlineOfACall) {
  options_.keepalive_interval = {};
  options_.after_turn = [this] { ++count_; };
  Start();
  SocketClient& client = clients_.emplace_back(port_.get());
  client.http2().Open("/listen");
  const std::int32_t stream = client.http2().Open("/listen", {{"grpc-timeout", "10S"}});
  ASSERT_TRUE(client.WaitFor([&] { return !client.http2().response(stream).headers.empty(); }));
  std::this_thread::sleep_for(std::chrono::milliseconds(1500));  // the tick after the last input
  count_ = 0;
  EXPECT_TRUE(client.WaitFor([&] { return client.http2().response(stream).closed; }));
  EXPECT_EQ(client.http2().response(stream).headers["grpc-status"], "4");
  // Each turn counts twice. A tick every second would make 9 turns.
  EXPECT_LE(count_, 2 * 5);
}

}  // namespace
}  // namespace lockstep::server::rpc
