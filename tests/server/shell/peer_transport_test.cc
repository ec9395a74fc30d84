#include <grpcpp/create_channel.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/server_builder.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <csignal>
#include <cstdlib>
#include <fstream>
#include <functional>
#include <future>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <variant>
#include <vector>

#include "net/codec.h"
#include "net/proto/peer.grpc.pb.h"
#include "server/shell/os/listener.h"
#include "server/shell/peers/service.h"
#include "server/shell/peers/transport.h"
#include "server/shell/rpc/port.h"
#include "server/shell/rpc/tls.h"
#include "server/tools/bench/certificates.h"
#include "tests/storage/temporary_folder.h"

namespace lockstep::server {
namespace {

using std::chrono::milliseconds;

constexpr ClusterId kCluster{7};
constexpr NodeId kSender{1};
constexpr NodeId kReceiver{2};
constexpr auto kTimeout = std::chrono::seconds(10);

raft::Message ToReceiver(decltype(raft::Message::body) body) {
  return {.cluster = kCluster,
          .from = kSender,
          .to = kReceiver,
          .incarnation = {},
          .term = {1},
          .body = std::move(body)};
}

// Returns a heartbeat, or an append with one entry if there is a payload.
raft::Message Numbered(std::uint64_t number, std::string payload = {}) {
  raft::AppendEntries append;
  if (!payload.empty()) {
    append.entries.push_back({{1}, {1}, {1}, raft::EntryKind::kCommand, Bytes(std::move(payload))});
  }
  append.round = number;
  return ToReceiver(append);
}

std::uint64_t NumberOf(const raft::Message& message) {
  return std::get<raft::AppendEntries>(message.body).round;
}

raft::Message SnapshotOf(std::size_t bytes) {
  raft::InstallSnapshot snapshot;
  snapshot.part.last_included = {{1}, {1}};
  snapshot.part.data = Bytes(std::string(bytes, 's'));
  return ToReceiver(snapshot);
}

// Collects received messages. Thread-safe.
class Inbox {
 public:
  void Put(raft::Message message) {
    const std::lock_guard<std::mutex> lock(mutex_);
    messages_.push_back(std::move(message));
    changed_.notify_all();
  }

  // Waits until the received messages satisfy `holds`. Returns false on timeout.
  bool WaitFor(const std::function<bool(const std::vector<raft::Message>&)>& holds) {
    std::unique_lock<std::mutex> lock(mutex_);
    return changed_.wait_for(lock, kTimeout, [&] { return holds(messages_); });
  }
  bool WaitForCount(std::size_t count) {
    return WaitFor([count](const auto& messages) { return messages.size() >= count; });
  }

  std::vector<raft::Message> messages() const {
    const std::lock_guard<std::mutex> lock(mutex_);
    return messages_;
  }
  void Clear() {
    const std::lock_guard<std::mutex> lock(mutex_);
    messages_.clear();
  }

 private:
  mutable std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<raft::Message> messages_;
};

// A node's peer port. By default it listens on a free loopback port.
class Receiver {
 public:
  explicit Receiver(Inbox* inbox, const std::string& address = "127.0.0.1:0",
                    NodeId self = kReceiver, Incarnation incarnation = {},
                    rpc::TlsServer* tls = nullptr)
      : service_(
            kCluster, self,
            [inbox](std::vector<raft::Message> messages) {
              for (raft::Message& message : messages) {
                inbox->Put(std::move(message));
              }
            },
            [this](const net::PeerAddress& peer, bool is_open) { SetInbound(peer, is_open); },
            incarnation) {
    absl::StatusOr<std::unique_ptr<Listener>> bound = Listener::Bind(*ParseAddress(address));
    if (!bound.ok()) {
      return;
    }
    listener_ = *std::move(bound);
    rpc::PortOptions options = PeerPortOptions(Milliseconds(1000));
    service_.AddTo(&options.methods);
    options.after_turn = [this] { service_.Flush(); };
    if (tls != nullptr) {
      options.start_tls = [tls](int connection) { return tls->Start(connection); };
    }
    port_ = std::make_unique<rpc::Port>(std::move(options));
    EXPECT_TRUE(listener_->Start(0, [this](int connection) { port_->Serve(connection); }).ok());
    address_ = listener_->address().ToString();
  }
  ~Receiver() { Stop(); }

  void Stop() {
    listener_.reset();
    if (port_ != nullptr) {
      port_->Stop(Seconds(5));
    }
  }

  // Blocks the port's thread until the result is destroyed.
  std::unique_ptr<std::promise<void>> Hang() {
    auto release = std::make_unique<std::promise<void>>();
    std::promise<void> hangs;
    port_->Run([&hangs, until = release->get_future().share()] {
      hangs.set_value();
      until.wait();
    });
    hangs.get_future().wait();
    return release;
  }

  bool started() const { return port_ != nullptr; }
  const std::string& address() const { return address_; }
  PeerService& service() { return service_; }
  PeerServiceStats service_stats() const { return service_.stats(); }

  // Returns the peer of each open stream that has identified itself.
  std::vector<net::PeerAddress> inbound_peers() const {
    const std::lock_guard<std::mutex> lock(mutex_);
    return inbound_peers_;
  }

 private:
  void SetInbound(const net::PeerAddress& peer, bool is_open) {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (is_open) {
      inbound_peers_.push_back(peer);
    } else {
      inbound_peers_.erase(std::find(inbound_peers_.begin(), inbound_peers_.end(), peer));
    }
  }

  mutable std::mutex mutex_;
  std::vector<net::PeerAddress> inbound_peers_;
  PeerService service_;
  std::unique_ptr<Listener> listener_;
  std::unique_ptr<rpc::Port> port_;
  std::string address_;
};

bool Eventually(const std::function<bool()>& holds) {
  const auto end = std::chrono::steady_clock::now() + kTimeout;
  while (!holds()) {
    if (std::chrono::steady_clock::now() >= end) {
      return false;
    }
    std::this_thread::sleep_for(milliseconds(2));
  }
  return true;
}

PeerLinkStats LinkOf(const PeerTransport& transport) { return transport.Stats().front(); }

// These wait for a state of the first link, and return false on timeout.
bool Connected(const PeerTransport& transport) {
  return Eventually([&] { return LinkOf(transport).connected; });
}
bool OpensStreams(const PeerTransport& transport, std::uint64_t count) {
  return Eventually([&] { return LinkOf(transport).streams_opened == count; });
}
bool FailsWith(const PeerTransport& transport, const std::string& text) {
  return Eventually([&] { return LinkOf(transport).error.find(text) != std::string::npos; });
}

// Starts a receiver on a free port.
class PeerTransportTest : public ::testing::Test {
 protected:
  // Starts the receiver again at `address_`. Returns false if the port is in use.
  bool RestartReceiver() { return receiver_.emplace(&inbox_, address_).started(); }

  Inbox inbox_;
  std::optional<Receiver> receiver_{std::in_place, &inbox_};
  const std::string address_ = receiver_->address();
  const std::vector<PeerTarget> peers_ = {{kReceiver, {address_}}};
};

class PeerServiceTest : public PeerTransportTest {};

TEST_F(PeerTransportTest, DeliversEveryMessageInOrderOnAHealthyLink) {
  PeerTransport transport({}, peers_);
  ASSERT_TRUE(Connected(transport));
  constexpr std::uint64_t kCount = 3000;
  for (std::uint64_t i = 0; i < kCount; i += 2) {
    transport.Send({Numbered(i), Numbered(i + 1)});
  }
  ASSERT_TRUE(inbox_.WaitForCount(kCount));
  const std::vector<raft::Message> messages = inbox_.messages();
  ASSERT_EQ(messages.size(), kCount);
  for (std::uint64_t i = 0; i < kCount; ++i) {
    ASSERT_EQ(messages[i], Numbered(i));
  }
  ASSERT_TRUE(Eventually([&] { return LinkOf(transport).sent_messages == kCount; }));
  const PeerLinkStats stats = LinkOf(transport);
  EXPECT_EQ(stats.dropped_messages, 0u);
  EXPECT_EQ(stats.queued_messages, 0u);
  EXPECT_LT(stats.sent_batches, kCount) << "messages sent together share a batch";
}

TEST_F(PeerTransportTest, QueuesMessagesUntilConnected) {
  PeerTransport transport({}, peers_);
  transport.Send({Numbered(1)});
  transport.Send({Numbered(2)});
  ASSERT_TRUE(inbox_.WaitForCount(2));
  EXPECT_EQ(inbox_.messages(), (std::vector<raft::Message>{Numbered(1), Numbered(2)}));
}

TEST_F(PeerTransportTest, ReconnectsToARestartedPeerWithinTheBackoff) {
  PeerTransportOptions options;
  PeerTransport transport(options, peers_);
  // Wait for both streams, or the first restart could happen between them.
  ASSERT_TRUE(OpensStreams(transport, 2));
  for (std::uint64_t restart = 1; restart <= 3; ++restart) {
    receiver_.reset();
    ASSERT_TRUE(Eventually([&] { return !LinkOf(transport).connected; }))
        << "an idle sender also notices the disconnect";
    // Let the backoff reach its maximum.
    std::this_thread::sleep_for(milliseconds(600));
    inbox_.Clear();
    ASSERT_TRUE(RestartReceiver());
    const auto start = std::chrono::steady_clock::now();
    ASSERT_TRUE(Connected(transport));
    const auto took = std::chrono::steady_clock::now() - start;
    // Allow for the backoff and one connection attempt, each plus 20%, and for a busy machine.
    EXPECT_LT(took, std::chrono::nanoseconds(options.backoff_max.ns * 12 / 5) + milliseconds(500));
    EXPECT_TRUE(OpensStreams(transport, 2 * restart + 2));
    transport.Send({Numbered(restart)});
    EXPECT_TRUE(inbox_.WaitFor([restart](const std::vector<raft::Message>& messages) {
      return !messages.empty() && NumberOf(messages.back()) == restart;
    }));
  }
}

// The port of a stopping peer may stay open for a moment, but rejects streams.
TEST_F(PeerTransportTest, OpensNoStreamToAStoppingPeer) {
  receiver_->service().Refuse();
  PeerTransport transport({}, peers_);
  ASSERT_TRUE(Eventually([&] { return !LinkOf(transport).error.empty(); }));
  const PeerLinkStats stats = LinkOf(transport);
  EXPECT_EQ(stats.error, "the node is stopping");
  EXPECT_EQ(stats.streams_opened, 0u);
}

TEST_F(PeerTransportTest, KeepsOnlyTheNewestMessagesWhileAPeerIsDown) {
  receiver_.reset();
  PeerTransportOptions options;
  options.outbox.messages_max = 100;
  options.kept_while_down = 10;
  PeerTransport transport(options, peers_);
  for (std::uint64_t i = 1; i <= 1000; ++i) {
    transport.Send({Numbered(i)});
  }
  const PeerLinkStats while_down = LinkOf(transport);
  EXPECT_FALSE(while_down.connected);
  EXPECT_EQ(while_down.queued_messages, 100u);
  EXPECT_EQ(while_down.dropped_messages, 900u);
  EXPECT_EQ(while_down.sent_messages, 0u);

  ASSERT_TRUE(RestartReceiver());
  ASSERT_TRUE(inbox_.WaitForCount(10));
  std::uint64_t expected = 991;
  for (const raft::Message& message : inbox_.messages()) {
    EXPECT_EQ(NumberOf(message), expected++);
  }
  EXPECT_EQ(LinkOf(transport).dropped_messages, 990u);
}

TEST_F(PeerTransportTest, CarriesAWholeSnapshotWithoutBlockingHeartbeats) {
  PeerTransport transport({}, peers_);
  ASSERT_TRUE(Connected(transport));
  constexpr std::size_t kSnapshotBytes = 64 << 20;
  transport.Send({SnapshotOf(kSnapshotBytes)});
  const auto has_snapshot = [](const std::vector<raft::Message>& messages) {
    for (const raft::Message& message : messages) {
      if (std::holds_alternative<raft::InstallSnapshot>(message.body)) {
        return true;
      }
    }
    return false;
  };
  std::uint64_t sent = 0;
  while (sent < 500 && !has_snapshot(inbox_.messages())) {
    transport.Send({Numbered(sent++)});
    std::this_thread::sleep_for(milliseconds(10));
  }
  ASSERT_TRUE(inbox_.WaitFor(has_snapshot));
  const std::vector<raft::Message> messages = inbox_.messages();
  EXPECT_TRUE(std::holds_alternative<raft::AppendEntries>(messages.front().body))
      << "a heartbeat overtook the snapshot";
  for (const raft::Message& message : messages) {
    if (const auto* snapshot = std::get_if<raft::InstallSnapshot>(&message.body)) {
      EXPECT_EQ(snapshot->part.data.size(), kSnapshotBytes);
    }
  }
}

// Returns an append of the one entry at `index`.
raft::Message AppendOf(std::uint64_t index) {
  raft::AppendEntries append;
  append.previous = {{index - 1}, {1}};
  append.entries.push_back({{index}, {1}, {1}, raft::EntryKind::kCommand, Bytes("entry")});
  return ToReceiver(append);
}

TEST_F(PeerTransportTest, ReportsAppendsLostWithTheirStream) {
  std::atomic<int> lost = 0;
  PeerTransportOptions options;
  options.on_lost = [&](NodeId peer) { lost += peer == kReceiver ? 1 : 100; };
  PeerTransport transport(options, peers_);
  transport.Send({AppendOf(2)});
  ASSERT_TRUE(inbox_.WaitForCount(1)) << "the append waits for the first connection";
  EXPECT_EQ(lost, 0);
  receiver_.reset();
  ASSERT_TRUE(Eventually([&] { return lost == 1; }));
  // The next append starts a new sequence, and so does its retransmission.
  transport.Send({AppendOf(7)});
  transport.Send({AppendOf(7)});
  inbox_.Clear();
  ASSERT_TRUE(RestartReceiver());
  ASSERT_TRUE(inbox_.WaitForCount(1));
  transport.Send({AppendOf(8)});
  ASSERT_TRUE(inbox_.WaitForCount(2));
  EXPECT_EQ(inbox_.messages(), (std::vector<raft::Message>{AppendOf(7), AppendOf(8)}));
  transport.Shutdown();
  EXPECT_EQ(lost, 1) << "a shutdown reports no loss";
}

TEST_F(PeerTransportTest, ReportsAppendsDroppedWhileAPeerIsDown) {
  receiver_.reset();
  std::atomic<int> lost = 0;
  PeerTransportOptions options;
  options.on_lost = [&](NodeId) { ++lost; };
  PeerTransport transport(options, peers_);
  transport.Send({AppendOf(2), AppendOf(3)});
  ASSERT_TRUE(Eventually([&] { return lost == 1; })) << "when an attempt to connect fails";
  transport.Send({AppendOf(2)});
  ASSERT_TRUE(RestartReceiver());
  ASSERT_TRUE(inbox_.WaitForCount(1));
  EXPECT_EQ(inbox_.messages(), std::vector<raft::Message>{AppendOf(2)});
  EXPECT_EQ(lost, 2);
}

TEST_F(PeerTransportTest, RetriesWithoutBackoffAfterAPeerAppears) {
  receiver_.reset();
  PeerTransportOptions options;
  options.backoff_min = options.backoff_max = Seconds(3600);
  std::atomic<int> refused = 0;
  options.on_refused = [&](NodeId) { ++refused; };
  PeerTransport transport(options, peers_);
  ASSERT_TRUE(Eventually([&] { return refused == 1; }));
  transport.PeerAppeared(kReceiver);
  ASSERT_TRUE(Eventually([&] { return refused >= 2; }));
  ASSERT_TRUE(RestartReceiver());
  EXPECT_TRUE(Connected(transport));
}

TEST_F(PeerTransportTest, IgnoresHttpProxy) {
  setenv("http_proxy", "http://127.0.0.1:1", 1);
  PeerTransport transport({}, peers_);
  EXPECT_TRUE(Connected(transport));
  unsetenv("http_proxy");
}

TEST_F(PeerTransportTest, DropsMessagesToUnknownPeersAndAfterShutdown) {
  PeerTransport transport({}, peers_);
  raft::Message stray = Numbered(1);
  stray.to = {99};
  transport.Send({stray});
  ASSERT_TRUE(Connected(transport));
  transport.Shutdown();
  transport.Shutdown();
  EXPECT_FALSE(LinkOf(transport).connected);
  transport.Send({Numbered(2)});
  EXPECT_EQ(LinkOf(transport).dropped_messages, 1u);
  EXPECT_TRUE(inbox_.messages().empty());
}

TEST_F(PeerTransportTest, AddsMovesAndRemovesPeers) {
  Inbox moved_inbox;
  const Receiver moved(&moved_inbox);
  PeerTransport transport({}, {});
  transport.Send({Numbered(1)});  // there is no peer yet
  EXPECT_TRUE(transport.Stats().empty());

  transport.SetPeers(peers_);
  transport.Send({Numbered(2)});
  ASSERT_TRUE(inbox_.WaitForCount(1));
  EXPECT_EQ(NumberOf(inbox_.messages().front()), 2u);

  // An unchanged peer keeps its streams.
  transport.SetPeers({{{3}, {moved.address()}}, {kReceiver, {address_}}});
  ASSERT_EQ(transport.Stats().size(), 2u);
  EXPECT_EQ(transport.Stats()[0].peer, NodeId{3});
  EXPECT_TRUE(transport.Stats()[1].connected);
  EXPECT_TRUE(Eventually([&] { return transport.Stats()[1].sent_messages == 1; }));

  transport.SetPeers({{kReceiver, {moved.address()}}});
  transport.Send({Numbered(3)});
  ASSERT_TRUE(moved_inbox.WaitForCount(1));
  EXPECT_EQ(NumberOf(moved_inbox.messages().front()), 3u);
  ASSERT_TRUE(Eventually([&] { return LinkOf(transport).sent_messages == 1; }));

  transport.SetPeers({});
  EXPECT_TRUE(transport.Stats().empty());
  transport.Send({Numbered(4)});
  transport.Shutdown();
  transport.SetPeers(peers_);
  EXPECT_TRUE(transport.Stats().empty()) << "no link starts after shutdown";
  EXPECT_EQ(inbox_.messages().size(), 1u);
  EXPECT_EQ(moved_inbox.messages().size(), 1u);
}

// A removed member exits at about the time when the others disconnect from it.
TEST_F(PeerTransportTest, PeerMayExitWhileItIsRemoved) {
  PeerTransport transport({}, {});
  for (int i = 0; i < 300; ++i) {
    auto receiver = std::make_unique<Receiver>(&inbox_);
    transport.SetPeers({{kReceiver, {receiver->address()}}});
    ASSERT_TRUE(Connected(transport));
    std::thread end([&] { receiver.reset(); });
    std::this_thread::sleep_for(std::chrono::microseconds(20 * (i % 100)));
    transport.SetPeers({});
    end.join();
  }
}

TEST_F(PeerTransportTest, PeersMayChangeDuringConcurrentSends) {
  const std::string dead = Receiver(&inbox_).address();
  PeerTransport transport({}, {});
  std::atomic<bool> stop = false;
  std::thread sender([&] {
    for (std::uint64_t n = 0; !stop; ++n) {
      transport.Send({Numbered(n)});
      transport.Stats();
    }
  });
  for (int i = 0; i < 100; ++i) {
    transport.SetPeers({{kReceiver, {i % 2 == 0 ? address_ : dead}}, {{3}, {dead}}});
    std::this_thread::sleep_for(milliseconds(i % 3));
    transport.SetPeers({});
  }
  transport.SetPeers(peers_);
  inbox_.Clear();
  EXPECT_TRUE(inbox_.WaitForCount(1));
  stop = true;
  sender.join();
}

TEST_F(PeerTransportTest, IdentifiesItselfWhileItsStreamsAreOpen) {
  PeerTransportOptions options;
  options.cluster = kCluster;
  options.self = {kSender, "there:7101"};
  {
    PeerTransport transport(options, peers_);
    ASSERT_TRUE(Eventually([&] { return receiver_->inbound_peers().size() == 2; }));
    EXPECT_EQ(receiver_->inbound_peers().front(), options.self);
  }
  EXPECT_TRUE(Eventually([&] { return receiver_->inbound_peers().empty(); }));

  // A sender of another cluster, or without an identity, is not reported.
  options.cluster = {8};
  PeerTransport foreign(options, peers_);
  PeerTransport anonymous({}, peers_);
  ASSERT_TRUE(Connected(anonymous));
  ASSERT_TRUE(OpensStreams(foreign, 2));
  EXPECT_FALSE(LinkOf(foreign).connected);
  EXPECT_EQ(LinkOf(foreign).error, "a node of cluster 7 responds at this address");
  EXPECT_TRUE(receiver_->inbound_peers().empty());
}

TEST_F(PeerTransportTest, FindsAPeerAtAnyOfItsAddresses) {
  const std::string dead = Receiver(&inbox_).address();
  PeerTransport transport({}, {{kReceiver, {dead}}});
  ASSERT_TRUE(Eventually([&] { return !LinkOf(transport).error.empty(); }));
  EXPECT_NE(LinkOf(transport).error.find("refused"), std::string::npos) << LinkOf(transport).error;
  EXPECT_EQ(LinkOf(transport).address, dead);
  // Adding a second address keeps the queued messages, and adding a third keeps the connection.
  transport.Send({Numbered(1)});
  transport.SetPeers({{kReceiver, {dead, address_}}});
  ASSERT_TRUE(inbox_.WaitForCount(1));
  ASSERT_TRUE(OpensStreams(transport, 2));
  const Receiver moved(&inbox_);
  transport.SetPeers({{kReceiver, {dead, moved.address(), address_}}});
  EXPECT_EQ(LinkOf(transport).address, address_);
  EXPECT_TRUE(LinkOf(transport).connected);
  receiver_.reset();
  ASSERT_TRUE(Eventually([&] { return LinkOf(transport).address == moved.address(); }));
  ASSERT_TRUE(Connected(transport));
}

// An address may be reassigned, even to a node of another cluster with the same name and node IDs.
TEST_F(PeerTransportTest, DetectsAnotherNodeAtAPeersAddress) {
  Inbox others;
  PeerTransportOptions options;
  options.cluster = kCluster;
  options.election_timeout = Milliseconds(100);
  const Receiver other_node(&others, "127.0.0.1:0", {3}, {33});
  const Receiver other_incarnation(&others, "127.0.0.1:0", kReceiver, {44});
  const Receiver receiver(&inbox_, "127.0.0.1:0", kReceiver, {22});
  PeerTransport transport(
      options,
      {{kReceiver, {other_node.address(), other_incarnation.address(), receiver.address()}, {22}}});
  std::uint64_t number = 0;
  ASSERT_TRUE(Eventually([&] {
    transport.Send({Numbered(++number)});
    return !inbox_.messages().empty();
  }));
  EXPECT_TRUE(Connected(transport));
  EXPECT_EQ(LinkOf(transport).address, receiver.address());
  EXPECT_EQ(other_node.service_stats().foreign, 0u) << "another node ID gets no messages";
  EXPECT_FALSE(others.messages().empty()) << "another incarnation must learn of the conflict";

  // Without another address, the link stays open but does not count as connected.
  PeerTransport only(options, {{kReceiver, {other_node.address()}}});
  ASSERT_TRUE(OpensStreams(only, 2));
  EXPECT_FALSE(LinkOf(only).connected);
  EXPECT_EQ(LinkOf(only).error, "node 3 responds at this address");
}

TEST_F(PeerTransportTest, ShutsDownPromptlyAtAnyMoment) {
  const std::string dead = Receiver(&inbox_).address();
  const auto start = std::chrono::steady_clock::now();
  for (int i = 0; i < 40; ++i) {
    PeerTransport transport({}, {{kReceiver, {address_}}, {{3}, {dead}}});
    std::thread sender([&transport] {
      for (std::uint64_t n = 0; n < 50; ++n) {
        transport.Send({Numbered(n, std::string(10'000, 'x'))});
        raft::Message other = Numbered(n);
        other.to = {3};
        transport.Send({other});
      }
    });
    std::this_thread::sleep_for(milliseconds(i % 8));
    transport.Shutdown();
    sender.join();
  }
  EXPECT_LT(std::chrono::steady_clock::now() - start, std::chrono::seconds(5));
}

TEST_F(PeerTransportTest, KeepsAnIdleStreamAlive) {
  PeerTransportOptions options;
  options.election_timeout = Milliseconds(400);  // long enough for a busy machine
  PeerTransport transport(options, peers_);
  ASSERT_TRUE(Connected(transport));
  // A gRPC server with default settings treats such pings as abuse, and disconnects after four seconds.
  std::this_thread::sleep_for(milliseconds(5500));
  EXPECT_TRUE(LinkOf(transport).connected);
  EXPECT_EQ(LinkOf(transport).streams_opened, 2u) << "one for small and one for large messages";
}

TEST_F(PeerTransportTest, DisconnectsFromAHungPeerAndReconnects) {
  PeerTransportOptions options;
  options.election_timeout = Milliseconds(200);
  PeerTransport transport(options, peers_);
  ASSERT_TRUE(Connected(transport));
  auto hang = receiver_->Hang();
  EXPECT_TRUE(FailsWith(transport, "timed out"));
  EXPECT_FALSE(LinkOf(transport).connected);
  PeerTransport later(options, peers_);
  EXPECT_TRUE(FailsWith(later, "timed out")) << "TCP connects, but no stream is accepted";
  hang.reset();
  EXPECT_TRUE(Connected(transport));
}

// Overfills the socket buffers and flow-control windows of a stalled receiver. Sending must resume without a ping.
void ExpectDeliveryAfterAStall(PeerTransportOptions options, Receiver& receiver, Inbox& inbox) {
  options.election_timeout = Seconds(600);
  PeerTransport transport(options, {{kReceiver, {receiver.address()}}});
  ASSERT_TRUE(OpensStreams(transport, 2));
  auto hang = receiver.Hang();
  std::vector<raft::Message> sent;
  for (std::uint64_t index = 2; index < 400; ++index) {
    sent.push_back(AppendOf(index));
    std::get<raft::AppendEntries>(sent.back().body).entries[0].payload =
        Bytes(std::string(100'000, static_cast<char>(index)));
    transport.Send({sent.back()});
  }
  EXPECT_GT(LinkOf(transport).queued_messages, 0u);
  hang.reset();
  ASSERT_TRUE(inbox.WaitForCount(sent.size()));
  EXPECT_TRUE(inbox.messages() == sent);
  ASSERT_TRUE(Eventually([&] { return LinkOf(transport).sent_messages == sent.size(); }));
  EXPECT_LT(LinkOf(transport).sent_batches, sent.size())
      << "messages queued behind a write share a batch";
}

TEST_F(PeerTransportTest, BackpressureNeitherBlocksNorLosesMessages) {
  ExpectDeliveryAfterAStall({}, *receiver_, inbox_);
}

TEST_F(PeerTransportTest, AcceptsHostNamesAndGrpcSchemes) {
  const std::string port = address_.substr(address_.rfind(':'));
  for (const char* const host : {"localhost", "dns:///localhost", "ipv4:127.0.0.1"}) {
    EXPECT_TRUE(Connected(PeerTransport({}, {{kReceiver, {host + port}}}))) << host;
  }
  EXPECT_TRUE(FailsWith(PeerTransport({}, {{kReceiver, {"nowhere"}}}), "expected HOST:PORT"));
}

// The peer service of release 0.1, built on gRPC's library. Message number 0 aborts the stream.
class LibraryReceiver final : public v1::Peer::Service {
 public:
  explicit LibraryReceiver(Inbox* inbox) : inbox_(*inbox) {}

  grpc::Status Exchange(grpc::ServerContext*,
                        grpc::ServerReaderWriter<v1::PeerNotice, v1::PeerBatch>* stream) override {
    stream->SendInitialMetadata();
    stream->Write({});
    for (v1::PeerBatch batch; stream->Read(&batch);) {
      for (const std::string& bytes : batch.messages()) {
        const raft::Message message = net::DecodeMessage(bytes).value();
        if (NumberOf(message) == 0) {
          return {grpc::StatusCode::ABORTED, "no\nmore" + std::string(1000, '.')};
        }
        inbox_.Put(message);
      }
    }
    return grpc::Status::OK;
  }

 private:
  Inbox& inbox_;
};

TEST_F(PeerTransportTest, InteroperatesWithTheLibraryOfGrpc) {
  LibraryReceiver receiver(&inbox_);
  int port = 0;
  const std::unique_ptr<grpc::Server> server =
      grpc::ServerBuilder()
          .AddListeningPort("127.0.0.1:0", grpc::InsecureServerCredentials(), &port)
          .RegisterService(&receiver)
          .BuildAndStart();
  PeerTransport transport({}, {{kReceiver, {"127.0.0.1:" + std::to_string(port)}}});
  transport.Send({Numbered(1), Numbered(2, std::string(3 << 20, 'x'))});
  ASSERT_TRUE(inbox_.WaitForCount(2));
  transport.Send({Numbered(0)});
  ASSERT_TRUE(FailsWith(transport, "no?more"));
  EXPECT_LE(LinkOf(transport).error.size(), 200u);
}

class PeerTlsTest : public ::testing::Test {
 protected:
  PeerTlsTest() {
    std::signal(SIGPIPE, SIG_IGN);
    authority_.Issue("receiver");
    authority_.Issue("sender");
    rpc::TlsServerSettings settings;
    settings.cert_file = directory_ / "receiver.pem";
    settings.key_file = directory_ / "receiver.key";
    settings.requires_client_cert = true;
    settings.client_ca_file = authority_.file();
    tls_ = rpc::TlsServer::Load(settings).value();
    receiver_.emplace(&inbox_, "127.0.0.1:0", kReceiver, Incarnation(), tls_.get());
  }

  PeerTransportOptions Trusting(const bench::Authority& authority) const {
    PeerTransportOptions options;
    options.tls = rpc::TlsClient::Load({.enabled = true,
                                        .ca_file = authority.file(),
                                        .cert_file = directory_ / "sender.pem",
                                        .key_file = directory_ / "sender.key"})
                      .value();
    return options;
  }

  const storage::TemporaryFolder directory_;
  const bench::Authority authority_{directory_.path(), "authority"};
  std::unique_ptr<rpc::TlsServer> tls_;
  Inbox inbox_;
  std::optional<Receiver> receiver_;
};

TEST_F(PeerTlsTest, BackpressureNeitherBlocksNorLosesMessages) {
  ExpectDeliveryAfterAStall(Trusting(authority_), *receiver_, inbox_);
}

TEST_F(PeerTlsTest, RejectsACertificateOfAnotherCaOrAddress) {
  const std::string& address = receiver_->address();
  const bench::Authority other(directory_.path(), "other");
  EXPECT_TRUE(FailsWith(PeerTransport(Trusting(other), {{kReceiver, {address}}}),
                        "certificate verify failed"));
  const Receiver elsewhere(&inbox_, "127.0.0.2:0", kReceiver, {}, tls_.get());
  EXPECT_TRUE(FailsWith(PeerTransport(Trusting(authority_), {{kReceiver, {elsewhere.address()}}}),
                        "certificate verify failed"));
}

TEST_F(PeerTlsTest, ReloadsCertificatesAndKeepsTheLastValidOnes) {
  authority_.Issue("sender", -1);
  const PeerTransportOptions options = Trusting(authority_);
  PeerTransport transport(options, {{kReceiver, {receiver_->address()}}});
  EXPECT_TRUE(FailsWith(transport, "certificate"));
  authority_.Issue("sender");
  EXPECT_TRUE(Connected(transport));
  std::ofstream(directory_ / "sender.key") << "half written";
  EXPECT_TRUE(Connected(PeerTransport(options, {{kReceiver, {receiver_->address()}}})));
}

// A peer that sends arbitrary bytes as messages.
class RawPeer final : public grpc::ClientBidiReactor<v1::PeerBatch, v1::PeerNotice> {
 public:
  explicit RawPeer(const std::string& address)
      : stub_(v1::Peer::NewStub(grpc::CreateChannel(address, grpc::InsecureChannelCredentials()))) {
    context_.set_wait_for_ready(true);
    stub_->async()->Exchange(&context_, this);
  }

  // Sends one batch of these bytes.
  void Send(const std::vector<std::string>& messages) {
    for (const std::string& message : messages) {
      batch_.add_messages(message);
    }
    StartRead(&notice_);
    StartWrite(&batch_);
    StartCall();
  }

  void Cancel() { context_.TryCancel(); }

  grpc::Status Wait() {
    std::unique_lock<std::mutex> lock(mutex_);
    changed_.wait_for(lock, kTimeout, [this] { return status_.has_value(); });
    return status_.value_or(grpc::Status(grpc::StatusCode::INTERNAL, "did not end"));
  }

  void OnDone(const grpc::Status& status) override {
    const std::lock_guard<std::mutex> lock(mutex_);
    status_ = status;
    changed_.notify_all();
  }

 private:
  std::unique_ptr<v1::Peer::Stub> stub_;
  grpc::ClientContext context_;
  v1::PeerBatch batch_;
  v1::PeerNotice notice_;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::optional<grpc::Status> status_;
};

TEST_F(PeerServiceTest, DropsOnlyTheInvalidMessagesOfABatch) {
  raft::Message foreign = Numbered(3);
  foreign.cluster = {8};
  raft::Message misaddressed = Numbered(4);
  misaddressed.to = {9};
  raft::Message termless = Numbered(5);
  termless.term = {0};
  RawPeer peer(address_);
  peer.Send({net::EncodeMessage(Numbered(1)), "\xff\xff garbage", net::EncodeMessage(foreign), "",
             net::EncodeMessage(misaddressed), net::EncodeMessage(Numbered(2)),
             net::EncodeMessage(termless)});
  ASSERT_TRUE(inbox_.WaitForCount(2));
  ASSERT_TRUE(Eventually([&] { return receiver_->service_stats().malformed == 3; }));
  EXPECT_EQ(inbox_.messages(), (std::vector<raft::Message>{Numbered(1), Numbered(2)}));
  const PeerServiceStats stats = receiver_->service_stats();
  EXPECT_EQ(stats.streams, 1u) << "the stream stays open";
  EXPECT_EQ(stats.delivered, 2u);
  EXPECT_EQ(stats.foreign, 2u);
  EXPECT_NE(receiver_->service().last_rejection().find("peer message: term"), std::string::npos)
      << receiver_->service().last_rejection();
  peer.Cancel();
  peer.Wait();
  EXPECT_TRUE(Eventually([&] { return receiver_->service_stats().streams == 0; }));
}

// A peer whose frames are not even batches.
class RawFrames final : public grpc::ClientBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer> {
 public:
  grpc::Status Send(const std::string& address, const std::string& frame) {
    grpc::GenericStub stub(grpc::CreateChannel(address, grpc::InsecureChannelCredentials()));
    grpc::ClientContext context;
    context.set_wait_for_ready(true);
    const grpc::Slice slice(frame);
    grpc::ByteBuffer out(&slice, 1);
    grpc::ByteBuffer in;
    stub.PrepareBidiStreamingCall(&context, "/lockstep.v1.Peer/Exchange", {}, this);
    StartRead(&in);
    StartWrite(&out);
    StartCall();
    return ended_.get_future().get();
  }

  void OnDone(const grpc::Status& status) override { ended_.set_value(status); }

 private:
  std::promise<grpc::Status> ended_;
};

TEST_F(PeerServiceTest, MalformedBatchClosesOnlyItsStream) {
  RawPeer other(address_);
  other.Send({net::EncodeMessage(Numbered(1))});
  ASSERT_TRUE(inbox_.WaitForCount(1));
  RawFrames frames;
  EXPECT_EQ(frames.Send(address_, "\x0a\xff\xff\xff\xff\x0f cut off").error_code(),
            grpc::StatusCode::INVALID_ARGUMENT);
  EXPECT_TRUE(Eventually([&] { return receiver_->service_stats().streams == 1; }));
  other.Cancel();
  other.Wait();
  EXPECT_EQ(inbox_.messages().size(), 1u);
}

TEST_F(PeerServiceTest, RefusesStreamsWhenItIsShutDown) {
  RawPeer before(address_);
  before.Send({net::EncodeMessage(Numbered(1))});
  ASSERT_TRUE(inbox_.WaitForCount(1));
  receiver_->service().Refuse();
  RawPeer after(address_);
  after.Send({net::EncodeMessage(Numbered(2))});
  EXPECT_EQ(after.Wait().error_code(), grpc::StatusCode::UNAVAILABLE);
  receiver_->Stop();
  EXPECT_FALSE(before.Wait().ok());
  EXPECT_EQ(inbox_.messages().size(), 1u);
}

TEST_F(PeerServiceTest, ASecondServerOnThePortDoesNotStart) {
  EXPECT_FALSE(Receiver(&inbox_, address_).started());
}

}  // namespace
}  // namespace lockstep::server
