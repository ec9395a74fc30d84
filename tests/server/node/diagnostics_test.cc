// Tests the diagnostics that explain why a node is unhealthy.

#include "server/node/runtime/diagnostics.h"

#include <gtest/gtest.h>

#include <initializer_list>
#include <string>
#include <vector>

namespace lockstep::server {
namespace {

constexpr NodeId kDiagnosedId{1};

// A node that is configured with three peers, and whose stored membership is `members`.
struct DiagnosedNode {
  DiagnosedNode(std::initializer_list<std::uint64_t> members) {
    settings.node_id = kDiagnosedId;
    for (std::uint16_t id = 1; id <= 3; ++id) {
      const std::string host = "n" + std::to_string(id);
      settings.members[{id}] = {{host, 1}, Address{host, 2}};
    }
    status.id = kDiagnosedId;
    status.leader = kDiagnosedId;
    std::vector<NodeId> voters;
    for (const std::uint64_t id : members) {
      voters.push_back({id});
    }
    status.membership.membership = raft::MembershipOf(voters);
  }

  void AddForeignNode(NodeId id, Origin origin) {
    status.strangers[id] = {.incarnation = {9}, .origin = origin, .why = "it says so"};
  }
  std::vector<std::string> Events() const {
    std::vector<std::string> events;
    for (const Diagnostic& diagnostic : DiagnoseNode(settings, status, links)) {
      events.push_back(diagnostic.event);
    }
    return events;
  }
  ClusterMatch Match() const { return MatchCluster(settings, status); }
  std::string Text() const { return DiagnoseNode(settings, status, links).at(0).text; }

  Settings settings;
  Status status;
  std::vector<PeerLinkStats> links;
};

using Events = std::vector<std::string>;

TEST(DiagnosticsTest, NoneWhileThereIsALeader) {
  const DiagnosedNode node{1, 2, 3};
  EXPECT_EQ(node.Events(), Events());
  EXPECT_EQ(node.Match(), ClusterMatch::kSameCluster);
}

TEST(DiagnosticsTest, NamesDisconnectedVoters) {
  DiagnosedNode node{1, 2, 3};
  node.status.leader = NodeId();
  node.status.last_index = {5};
  node.links = {{.peer = {2}, .addresses = {"n2:1", "m2:1"}, .error = "Connection refused"},
                {.peer = {3}, .addresses = {"n3:1"}, .connected = true}};
  EXPECT_EQ(node.Text(),
            "no leader: 2 of 3 voters are connected, and a quorum needs 2; missing: node 2 at n2:1 "
            "or m2:1 (Connection refused)");
}

TEST(DiagnosticsTest, AdvisesANonMemberToJoin) {
  DiagnosedNode node{1, 2, 3};
  node.status.leader = NodeId();
  node.status.waits = "node 2 belongs to a cluster already";
  node.AddForeignNode({2}, {7});
  EXPECT_EQ(node.Events(), Events({"no-member"}));
  EXPECT_NE(node.Text().find("lockstepd --join n2:2 "), std::string::npos) << node.Text();
  EXPECT_EQ(node.Match(), ClusterMatch::kSameCluster) << "it has no data";
}

TEST(DiagnosticsTest, ReportsPeersOfAnotherCluster) {
  DiagnosedNode node{1};
  EXPECT_EQ(node.Match(), ClusterMatch::kSameCluster) << "no foreign node is known";
  node.AddForeignNode({2}, Origin());
  EXPECT_EQ(node.Match(), ClusterMatch::kUndetermined);
  node.AddForeignNode({3}, {7});
  EXPECT_EQ(node.Match(), ClusterMatch::kOtherCluster);
  EXPECT_EQ(node.Events(), Events({"data-of-other-cluster"}));
  EXPECT_NE(node.Text().find("to another cluster than that of nodes 2, 3"), std::string::npos)
      << node.Text();
  EXPECT_NE(node.Text().find("lockstepd --join n1:2 "), std::string::npos) << node.Text();
}

TEST(DiagnosticsTest, NeverAdvisesJoiningALeaderlessCluster) {
  DiagnosedNode node{1, 2, 3};
  node.status.leader = NodeId();
  node.AddForeignNode({2}, Origin());
  node.AddForeignNode({3}, {7});
  EXPECT_NE(node.Text().find("lockstepd --join n3:2 "), std::string::npos) << node.Text();
  EXPECT_EQ(node.Text().find("--join n1:2"), std::string::npos) << node.Text();
}

TEST(DiagnosticsTest, NeverAdvisesReplacingAConnectedOrRemovedMember) {
  DiagnosedNode node{1, 2, 3};
  raft::Membership& membership = node.status.membership.membership;
  const auto replaces = [&node] { return node.Text().find("--join") != std::string::npos; };
  node.AddForeignNode({3}, {7});
  node.links = {{.peer = {3}, .connected = true}};
  EXPECT_TRUE(replaces()) << "without an incarnation, the link may lead to the foreign node";
  membership.members[{3}].incarnation = node.status.strangers[{3}].incarnation;
  EXPECT_TRUE(replaces()) << "a copy of the member's data directory";
  membership.members[{3}].incarnation = {33};
  EXPECT_FALSE(replaces()) << node.Text();
  node.links[0].connected = false;
  EXPECT_TRUE(replaces()) << node.Text();
  membership.members.erase({3});
  EXPECT_FALSE(replaces()) << node.Text();
}

TEST(DiagnosticsTest, AdvisesUpgradingOutdatedMembers) {
  DiagnosedNode node{1, 2, 3};
  node.status.peers = {{.id = {2}}, {.id = {3}, .is_outdated = true}};
  EXPECT_EQ(node.Events(), Events({"member-outdated"}));
  EXPECT_EQ(node.Text().substr(0, 15), "upgrade node 3:");
  node.status.peers[0].is_outdated = true;
  EXPECT_EQ(node.Events(), Events({"member-outdated"}));
  EXPECT_EQ(node.Text().substr(0, 19), "upgrade nodes 2, 3:");
}

TEST(DiagnosticsTest, OneForeignNodeLeavesTheClusterHealthy) {
  DiagnosedNode node{1, 2, 3};
  node.AddForeignNode({3}, {7});
  EXPECT_EQ(node.Match(), ClusterMatch::kSameCluster) << "two of three peers match";
  EXPECT_EQ(node.Events(), Events({""}));
  EXPECT_NE(node.Text().find("node 3 belongs to another cluster: it says so"), std::string::npos);
  EXPECT_NE(node.Text().find("which cluster has the data to keep"), std::string::npos);
  DiagnosedNode replaced{1, 4, 5};
  replaced.AddForeignNode({2}, {7});
  EXPECT_EQ(replaced.Match(), ClusterMatch::kSameCluster)
      << "the list is outdated, and one of the old machines was started with an empty disk";
}

}  // namespace
}  // namespace lockstep::server
