// Machines that get new addresses, all at the same time: the cluster finds itself again with what
// its nodes' settings say, and its list of members is put right. Nobody takes a stranger for a
// member on the way. And what has no effect, or is missing, is said.

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "net/client.h"
#include "tests/net/name_server.h"
#include "tests/storage/temporary_folder.h"
#include "tests/support/process.h"

namespace lockstep::e2e {
namespace {

using Arguments = std::vector<std::string>;

constexpr int kPlaces = 6;

class MovedClusterTest : public testing::Test {
 protected:
  ~MovedClusterTest() override {
    if (HasFailure()) {
      for (const auto& [node, process] : nodes_) {
        std::cerr << "--- node " << node << "\n" << process->err();
      }
    }
  }

  std::string Peer(int place) const { return Local(2 * place); }
  std::string Client(int place) const { return Local(2 * place + 1); }

  // The settings of a node that was given a list: node N is at places[N - 1].
  Arguments Listed(int node, const std::vector<int>& places) const {
    Arguments arguments = {"--node-id", std::to_string(node)};
    for (std::size_t i = 0; i < places.size(); ++i) {
      arguments.insert(arguments.end(), {"--peer", std::to_string(i + 1) + "=" + Peer(places[i]) +
                                                       "," + Client(places[i])});
    }
    return arguments;
  }
  // Those of one that asks others, and listens at `place`.
  Arguments Finding(int place, const Arguments& whom) const {
    Arguments arguments = {"--listen-peer", Peer(place), "--listen-client", Client(place)};
    arguments.insert(arguments.end(), whom.begin(), whom.end());
    return arguments;
  }

  void Start(int node, const Arguments& arguments) {
    Arguments command = {Program("lockstepd"),
                         "--data-dir",
                         folder_.path() + "/" + std::to_string(node),
                         "--listen-metrics=off",
                         "--election-timeout-ms=300",
                         "--heartbeat-ms=50"};
    command.insert(command.end(), arguments.begin(), arguments.end());
    nodes_[node] = std::make_unique<Process>(command);
  }
  void StartListed(const std::vector<int>& places) {
    for (std::size_t i = 0; i < places.size(); ++i) {
      Start(static_cast<int>(i) + 1, Listed(static_cast<int>(i) + 1, places));
    }
  }
  void StopAll() {
    for (const auto& [node, process] : nodes_) {
      process->Signal(SIGTERM);
    }
    for (const auto& [node, process] : nodes_) {
      ASSERT_TRUE(process->Wait(std::chrono::seconds(20)));
    }
    nodes_.clear();
  }

  std::string log(int node) const { return nodes_.at(node)->err(); }

  std::unique_ptr<net::Client> ClientOf(const std::vector<int>& places) const {
    net::ClientOptions options;
    for (const int place : places) {
      options.endpoints.push_back(Client(place));
    }
    return *net::Client::Connect(options);
  }

  [[nodiscard]] static bool Eventually(const std::function<bool()>& holds) {
    const auto until = std::chrono::steady_clock::now() + std::chrono::seconds(20);
    while (!holds()) {
      if (std::chrono::steady_clock::now() > until) {
        return false;
      }
      std::this_thread::sleep_for(std::chrono::milliseconds(20));
    }
    return true;
  }

  // Whether the node at `place` has this list, with both addresses of each member.
  bool HasList(int place, const std::vector<int>& places) const {
    const auto outcome = ClientOf({place})->Members();
    if (!outcome.done() || outcome.value().members_size() != static_cast<int>(places.size())) {
      return false;
    }
    // Their numbers need not be in the order of the places: who forms a cluster gets any.
    std::vector<std::pair<std::string, std::string>> listed;
    std::vector<std::pair<std::string, std::string>> expected;
    for (const v1::Member& member : outcome.value().members()) {
      listed.emplace_back(member.peer_address(), member.client_address());
    }
    for (const int each : places) {
      expected.emplace_back(Peer(each), Client(each));
    }
    std::sort(listed.begin(), listed.end());
    std::sort(expected.begin(), expected.end());
    return listed == expected;
  }

  void ExpectItWorksAt(const std::vector<int>& places) {
    const std::unique_ptr<net::Client> client = ClientOf(places);
    ASSERT_TRUE(client->Put("after", "1").done());
    const auto before = client->Get("before");
    ASSERT_TRUE(before.done());
    ASSERT_TRUE(before.value().keys.front().has_value());
    for (const int place : places) {
      EXPECT_TRUE(Eventually([&] { return HasList(place, places); })) << "at place " << place;
    }
  }

  // Two nodes join a first one, that moves with them.
  void JoinAndMove(const Arguments& whom, const std::function<Arguments()>& whom_later) {
    Start(1, Listed(1, {0}));
    ASSERT_TRUE(ClientOf({0})->Put("before", "1").done());
    for (const int place : {1, 2}) {
      Start(place + 1, Finding(place, whom));
      ASSERT_TRUE(Eventually([&] { return CountVoters(0) == place + 1; }));
    }
    StopAll();
    // The first one's list holds only itself: the others find it, and it learns where they are.
    const Arguments later = whom_later();
    Start(1, Listed(1, {3}));
    Start(2, Finding(4, later));
    Start(3, Finding(5, later));
    ExpectItWorksAt({3, 4, 5});
  }

  std::ptrdiff_t CountVoters(int place) const {
    const auto outcome = ClientOf({place})->Members();
    return outcome.done()
               ? std::count_if(outcome.value().members().begin(), outcome.value().members().end(),
                               [](const v1::Member& member) {
                                 return member.standing() == v1::Member::VOTER;
                               })
               : 0;
  }

  const storage::TemporaryFolder folder_;
  std::map<int, std::unique_ptr<Process>> nodes_;

 private:
  std::string Local(int port) const {
    return "127.0.0.1:" + std::to_string(ports_[static_cast<std::size_t>(port)]);
  }
  const std::vector<int> ports_ = FreePorts(2 * kPlaces);
};

TEST_F(MovedClusterTest, NodesWithAListElectALeaderAtTheirNewAddresses) {
  StartListed({0, 1, 2});
  ASSERT_TRUE(ClientOf({0, 1, 2})->Put("before", "1").done());
  StopAll();
  StartListed({3, 4, 5});
  ExpectItWorksAt({3, 4, 5});
  EXPECT_NE(log(1).find("event=setting-without-effect setting=peer"), std::string::npos);
  EXPECT_NE(log(1).find("event=address-updated"), std::string::npos);

  // What one file says of a third node changes nothing, and now the list agrees with the others.
  StopAll();
  Start(1, Listed(1, {3, 0, 5}));
  Start(2, Listed(2, {3, 4, 5}));
  Start(3, Listed(3, {3, 4, 5}));
  ExpectItWorksAt({3, 4, 5});
  EXPECT_EQ(log(2).find("event=setting-without-effect"), std::string::npos);
  for (const int node : {1, 2, 3}) {
    EXPECT_EQ(log(node).find("event=address-updated"), std::string::npos);
  }
}

// Only node 2 knows where node 1 is now, and only node 3 where node 2 is.
TEST_F(MovedClusterTest, ListsThatLeadFromOneNodeToTheNextAreEnough) {
  StartListed({0, 1, 2});
  ASSERT_TRUE(ClientOf({0, 1, 2})->Put("before", "1").done());
  StopAll();
  Start(1, Listed(1, {3, 1, 2}));
  Start(2, Listed(2, {3, 4, 2}));
  Start(3, Listed(3, {0, 4, 5}));
  ExpectItWorksAt({3, 4, 5});
}

// Each is at the old address of another one, where the list of members looks for that.
TEST_F(MovedClusterTest, NodesThatHaveChangedPlacesFindEachOther) {
  StartListed({0, 1, 2});
  ASSERT_TRUE(ClientOf({0, 1, 2})->Put("before", "1").done());
  StopAll();
  StartListed({1, 2, 0});
  ExpectItWorksAt({1, 2, 0});
}

// The old addresses are those of another cluster now, with the same name and the same numbers.
TEST_F(MovedClusterTest, AnotherClusterAtTheOldAddressesIsNotTakenForThisOne) {
  StartListed({0, 1, 2});
  ASSERT_TRUE(ClientOf({0, 1, 2})->Put("before", "1").done());
  StopAll();
  for (const int node : {1, 2, 3}) {
    Start(node + 10, Listed(node, {0, 1, 2}));
  }
  ASSERT_TRUE(ClientOf({0, 1, 2})->Put("other", "1").done());
  StartListed({3, 4, 5});
  ExpectItWorksAt({3, 4, 5});
  const auto other = ClientOf({0, 1, 2})->Get("after");
  ASSERT_TRUE(other.done());
  EXPECT_FALSE(other.value().keys.front().has_value());
  EXPECT_TRUE(HasList(0, {0, 1, 2}));
}

TEST_F(MovedClusterTest, NodesThatHaveFormedAClusterFindEachOtherByDiscovery) {
  const auto start = [this](const std::vector<int>& places) {
    for (const int place : places) {
      Start(place % 3 + 1,
            Finding(place, {"--bootstrap-expect=3", "--discover", Peer(places[0]), "--discover",
                            Peer(places[1]), "--discover", Peer(places[2])}));
    }
  };
  start({0, 1, 2});
  ASSERT_TRUE(ClientOf({0, 1, 2})->Put("before", "1").done());
  StopAll();
  start({3, 4, 5});
  ExpectItWorksAt({3, 4, 5});
}

TEST_F(MovedClusterTest, NodesThatHaveJoinedFindEachOtherWhereTheyWouldAskToJoin) {
  JoinAndMove({"--join", Client(0)}, [this] { return Arguments{"--join", Client(3)}; });
}

TEST_F(MovedClusterTest, NodesThatHaveJoinedFindEachOtherByDns) {
  if (!NameServer::IsInstalled()) {
    GTEST_SKIP() << "no dnsmasq: scripts/setup --test installs it";
  }
  NameServer dns;
  const auto serve = [&](int place) {
    const std::string address = Client(place);
    dns.Serve(
        {"_lockstep-client._tcp.example.test,localhost," + address.substr(address.rfind(':') + 1)});
  };
  const Arguments by_dns = {"--discovery-srv", "example.test", "--dns-server", dns.address()};
  serve(0);
  JoinAndMove(by_dns, [&] {
    serve(3);
    return by_dns;
  });
}

// Being in lists makes nobody a member.
TEST_F(MovedClusterTest, AThirdMachineInTheListsIsToldHowToJoin) {
  StartListed({0, 1});
  ASSERT_TRUE(ClientOf({0, 1})->Put("before", "1").done());
  StopAll();
  StartListed({0, 1, 2});
  ASSERT_TRUE(Eventually([this] { return log(3).find("event=no-member") != std::string::npos; }));
  const Result status = RunToEnd({Program("lockstepctl"), "--endpoints", Client(2), "status"});
  EXPECT_NE(status.out.find("is not a member"), std::string::npos) << status.out;
  EXPECT_NE(status.out.find("lockstepd --join " + Client(0)), std::string::npos) << status.out;
  const auto after = ClientOf({0, 1})->Put("after", "1");
  EXPECT_TRUE(after.done());
  EXPECT_EQ(ClientOf({0})->Status(Client(0)).value().other_cluster(), false);
}

TEST_F(MovedClusterTest, WhoReachesNobodySaysWhomItMisses) {
  Start(1, Listed(1, {0, 1, 2}));
  ASSERT_TRUE(Eventually([this] { return log(1).find("event=no-majority") != std::string::npos; }));
  EXPECT_NE(log(1).find("event=peer-unreachable peer=2 tried=" + Peer(1)), std::string::npos);
  EXPECT_NE(log(1).find("event=peer-unreachable peer=3 tried=" + Peer(2)), std::string::npos);
  EXPECT_NE(log(1).find("missing: node 2 at " + Peer(1)), std::string::npos);
  const Result status = RunToEnd({Program("lockstepctl"), "--endpoints", Client(0), "status"});
  EXPECT_NE(status.out.find("1 of 3 voters are connected, and a quorum needs 2"), std::string::npos)
      << status.out;
  EXPECT_NE(status.out.find("refused"), std::string::npos) << status.out;
}

}  // namespace
}  // namespace lockstep::e2e
