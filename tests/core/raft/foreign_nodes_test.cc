// Clusters that were bootstrapped separately must never merge. `Origin` is the cluster UUID that distinguishes them.

#include "core/raft/foreign_nodes.h"

#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>

#include <algorithm>
#include <set>
#include <utility>

#include "core/raft/membership_change.h"
#include "tests/core/raft/raft_cluster.h"

namespace lockstep::raft {
namespace {

std::uint64_t ForeignNodeReports(RaftCluster& cluster, std::uint64_t id) {
  const auto& events = cluster.events(id);
  return static_cast<std::uint64_t>(
      std::count_if(events.begin(), events.end(),
                    [](const Event& event) { return event.kind == Event::Kind::kOtherCluster; }));
}

// Returns a message from a node of the current release, with the incarnation that WithFiles(100) gives it.
Message MessageWithUuid(Origin uuid, std::uint64_t from, std::uint64_t to, Term term, Body body) {
  return {.cluster = {1},
          .from = {from},
          .to = {to},
          .incarnation = {100 + from},
          .term = term,
          .body = std::move(body),
          .state = {},
          .origin = uuid,
          .rules_known = kRulesKnown};
}

// Two clusters with the same name on one network. A message to a node ID that runs only in the other cluster is
// delivered there.
class TwoClusters {
 public:
  TwoClusters(RaftCluster& a, std::set<std::uint64_t> in_a, RaftCluster& b,
              std::set<std::uint64_t> in_b)
      : sides_{{&a, std::move(in_a)}, {&b, std::move(in_b)}} {
    for (Side& side : sides_) {
      side.seen = side.cluster->sent().size();
    }
  }

  void Run(Duration duration) {
    for (std::int64_t ms = 0; ms < duration.ns / 1'000'000; ms += 10) {
      for (std::size_t i = 0; i < 2; ++i) {
        sides_[i].cluster->Run(Milliseconds(10));
        DeliverAcross(sides_[i], sides_[1 - i]);
      }
    }
  }

 private:
  struct Side {
    RaftCluster* cluster;
    std::set<std::uint64_t> machines;
    std::size_t seen = 0;
  };

  void DeliverAcross(Side& from, const Side& to) {
    for (; from.seen < from.cluster->sent().size(); ++from.seen) {
      const Message message = from.cluster->sent()[from.seen];
      if (from.machines.count(message.to.value) == 0 && to.machines.count(message.to.value) != 0) {
        to.cluster->Receive(message);
      }
    }
  }

  Side sides_[2];
};

// ---- Choosing the cluster UUID

TEST(ClusterUuidTest, BootstrapSetsOneUuidAndTheLatestClusterVersion) {
  RaftCluster cluster(3, WithFiles(100));
  cluster.Elect(2);
  cluster.Run(Milliseconds(300));
  for (std::uint64_t id = 1; id <= 3; ++id) {
    EXPECT_EQ(OriginOf(cluster.node(id)), Origin{102});
    EXPECT_EQ(cluster.node(id).committed_membership().membership.rules, kRulesKnown);
  }
  cluster.Elect(3);
  cluster.Run(Seconds(1));
  EXPECT_EQ(OriginOf(cluster.node(1)), Origin{102}) << "the UUID never changes";
}

TEST(ClusterUuidTest, AnAbsentMemberDelaysTheUuidByAnElectionTimeout) {
  RaftCluster cluster(3, WithFiles(100));
  cluster.Isolate(3);
  cluster.Elect(1);
  cluster.Run(Milliseconds(300));
  EXPECT_EQ(OriginOf(cluster.node(1)), Origin()) << "node 3 may run a release without UUIDs";
  cluster.Run(Seconds(2));
  EXPECT_EQ(OriginOf(cluster.node(1)), Origin{101});
}

TEST(ClusterUuidTest, NodesWithoutAnIncarnationWriteNoUuid) {
  RaftCluster cluster(3);
  cluster.Elect(1);
  cluster.Run(Seconds(3));
  EXPECT_TRUE(cluster.node(1).membership().membership.IsPlain());
  EXPECT_EQ(cluster.node(1).log().last_index(), Index{1});
}

// Leaders change while the UUID is being chosen.
RC_GTEST_PROP(ClusterUuidProperty, AClusterNeverLogsTwoUuids, ()) {
  RaftCluster cluster(3, WithFiles(100));
  std::set<Origin> seen;
  const auto steps = *rc::gen::inRange(1, 12);
  for (int step = 0; step < steps; ++step) {
    const auto id = *rc::gen::inRange<std::uint64_t>(1, 4);
    cluster.Heal();
    if (*rc::gen::arbitrary<bool>()) {
      cluster.Isolate(*rc::gen::inRange<std::uint64_t>(1, 4));
    }
    cluster.Campaign(id);
    const auto lost = *rc::gen::inRange<std::size_t>(1, 30);
    std::size_t count = 0;
    cluster.Drop([&](const Message&) { return ++count > lost; });
    cluster.Deliver();
    cluster.Drop({});
    if (*rc::gen::arbitrary<bool>()) {
      cluster.Restart(id);
    }
    for (std::uint64_t each = 1; each <= 3; ++each) {
      seen.insert(cluster.node(each).membership().membership.origin);
      RC_ASSERT(ForeignNodeReports(cluster, each) == 0u);
    }
  }
  seen.erase(Origin());
  RC_ASSERT(seen.size() <= 1u);
  cluster.Heal();
  cluster.Run(Seconds(10));
  for (std::uint64_t each = 1; each <= 3; ++each) {
    RC_ASSERT(OriginOf(cluster.node(each)) != Origin());
    RC_ASSERT(seen.empty() || OriginOf(cluster.node(each)) == *seen.begin());
    RC_ASSERT(ForeignNodeReports(cluster, each) == 0u);
  }
}

// A joining node has no log yet by which to distinguish the clusters.
TEST(ClusterUuidTest, AJoiningNodeIgnoresAForeignLeader) {
  Config config;
  config.cluster = {1};
  config.id = {4};
  config.incarnation = {9};
  AppliedState applied;
  applied.membership.membership.origin = {7};
  std::string error;
  std::optional<Node> node = Node::Start(config, {}, applied, Random(1), Instant(), &error);
  ASSERT_TRUE(node.has_value()) << error;
  const auto append_from = [&node](std::uint64_t leader, Origin origin) {
    node->Receive(MessageWithUuid(origin, leader, 4, {leader}, AppendEntries()), Instant{1});
  };
  append_from(2, {77});
  EXPECT_EQ(node->leader(), NodeId());
  append_from(1, {7});
  EXPECT_EQ(node->leader(), NodeId{1});
}

// ---- Two clusters on one network

// Node 1 ran as a single-node cluster and has data. Now it is listed as one of three initial peers.
class StandaloneNodeTest : public testing::Test {
 protected:
  StandaloneNodeTest() : standalone_(1, WithFiles(100)), fresh_(3, WithFiles(200)) {
    fresh_.Stop(1);
    standalone_.Elect(1);
    EXPECT_TRUE(standalone_.Propose(1, "old data").has_value());
    standalone_.Run(Milliseconds(100));
  }

  void ExpectClustersStaySeparate() {
    EXPECT_EQ(standalone_.Leader(), 1u);
    EXPECT_TRUE(HasCommitted(standalone_.node(1), "old data"));
    EXPECT_GT(ForeignNodeReports(standalone_, 1), 0u);
    EXPECT_FALSE(standalone_.node(1).expelled());
    for (std::uint64_t id = 2; id <= 3; ++id) {
      EXPECT_FALSE(fresh_.node(id).expelled());
    }
  }

  RaftCluster standalone_;
  RaftCluster fresh_;
};

TEST_F(StandaloneNodeTest, ItsPeersBootstrapNoSecondCluster) {
  TwoClusters network(standalone_, {1}, fresh_, {2, 3});
  const Term term = standalone_.node(1).current_term();
  network.Run(Seconds(20));
  ExpectClustersStaySeparate();
  EXPECT_EQ(standalone_.node(1).current_term(), term) << "the leader was not deposed";
  EXPECT_EQ(fresh_.Leader(), 0u);
  EXPECT_GT(ForeignNodeReports(fresh_, 2), 0u);
  EXPECT_LT(ForeignNodeReports(fresh_, 2), 3u) << "reports are rate-limited";
  EXPECT_NE(fresh_.node(2).WhyItWaits(), "");
  EXPECT_EQ(standalone_.node(1).WhyItWaits(), "");
}

// The standalone cluster never used the lower IDs, and cannot distinguish them from those of removed members.
TEST(TwoClustersTest, AStandaloneNodeDoesNotRemoveLowerIds) {
  RaftCluster fresh(3, WithFiles(200));
  fresh.Stop(3);
  RaftCluster standalone(3, WithFiles(100));
  standalone.Stop(1);
  standalone.Stop(2);
  standalone.StartAlone(3);
  standalone.Elect(3);
  standalone.Run(Milliseconds(100));
  TwoClusters network(standalone, {3}, fresh, {1, 2});
  network.Run(Seconds(10));
  EXPECT_EQ(standalone.Leader(), 3u);
  for (const std::uint64_t id : {1, 2}) {
    EXPECT_FALSE(fresh.node(id).expelled());
    EXPECT_NE(fresh.node(id).WhyItWaits(), "");
  }
}

// A restarted member has its log, but does not know which entries are committed.
TEST(TwoClustersTest, AForeignNodeDoesNotRemoveARestartedMember) {
  RaftCluster cluster(3, WithFiles(200));
  cluster.Stop(3);
  cluster.Elect(1);
  cluster.Run(Seconds(3));
  cluster.Restart(2);
  ASSERT_EQ(OriginOf(cluster.node(2)), Origin());
  ASSERT_NE(cluster.node(2).membership().membership.origin, Origin());
  cluster.Receive(
      MessageWithUuid(Origin(), 3, 2, cluster.node(2).current_term(),
                      Refused{.reason = Refused::Reason::kRemoved, .incarnation = {202}}));
  EXPECT_FALSE(cluster.node(2).expelled());
  cluster.Run(Seconds(5));
  EXPECT_NE(cluster.Leader(), 0u);
  EXPECT_EQ(cluster.node(2).WhyItWaits(), "");
}

// The other members have lost their data and bootstrapped again. One of them is no longer in the survivor's latest
// configuration, and the survivor has no checkpoint that records its commit index.
TEST(TwoClustersTest, ARestartedSurvivorKeepsItsLog) {
  RaftCluster cluster(3, WithFiles(200));
  cluster.Elect(2);
  cluster.Run(Seconds(1));
  ASSERT_TRUE(cluster.Propose(2, "acknowledged").has_value());
  const MembershipChange removal = {.standings = {{{1}, Standing::kNone}}};
  ASSERT_TRUE(std::holds_alternative<LogPosition>(
      cluster.node(2).ChangeMembership(removal, cluster.now())));
  cluster.Run(Seconds(1));
  cluster.Restart(2);
  ASSERT_EQ(cluster.node(2).commit_index(), Index());
  ASSERT_EQ(cluster.node(2).membership().membership.Find({1}), nullptr);
  const LogPosition last = cluster.node(2).log().last();

  const Term term = cluster.node(2).current_term().Next();
  cluster.Receive(MessageWithUuid(
      Origin(), 1, 2, term, AppendEntries{.previous = {}, .entries = Entries(1, {term.value})}));
  EXPECT_EQ(cluster.node(2).log().last(), last);
  EXPECT_EQ(cluster.node(2).leader(), NodeId());
}

TEST_F(StandaloneNodeTest, ForeignNodeRecordsExpire) {
  const auto foreign_nodes = [this] {
    return standalone_.node(1).claims().StrangersOfLate(standalone_.now());
  };
  TwoClusters(standalone_, {1}, fresh_, {2, 3}).Run(Seconds(5));
  EXPECT_EQ(foreign_nodes().count({2}), 1u);
  EXPECT_EQ(foreign_nodes().count({3}), 1u);
  standalone_.Run(Seconds(61));
  EXPECT_TRUE(foreign_nodes().empty());
}

TEST_F(StandaloneNodeTest, ItsPeersBootstrapOnceItsDataIsWiped) {
  TwoClusters(standalone_, {1}, fresh_, {2, 3}).Run(Seconds(5));
  fresh_.Restart(1);
  fresh_.Run(Seconds(10));
  EXPECT_NE(fresh_.Leader(), 0u);
  EXPECT_NE(OriginOf(fresh_.node(1)), Origin());
}

TEST_F(StandaloneNodeTest, AClusterBootstrappedMeanwhileStaysSeparate) {
  fresh_.Elect(2);
  fresh_.Run(Seconds(2));
  EXPECT_TRUE(fresh_.Propose(2, "new data").has_value());
  const Term terms[] = {standalone_.node(1).current_term(), fresh_.node(2).current_term()};
  TwoClusters network(standalone_, {1}, fresh_, {2, 3});
  network.Run(Seconds(20));
  ExpectClustersStaySeparate();
  EXPECT_EQ(fresh_.Leader(), 2u);
  EXPECT_TRUE(HasCommitted(fresh_.node(3), "new data"));
  EXPECT_FALSE(HasCommitted(standalone_.node(1), "new data"));
  EXPECT_GT(ForeignNodeReports(fresh_, 2), 0u);
  EXPECT_EQ(fresh_.node(2).claims().Find({1}, {101})->origin, OriginOf(standalone_.node(1)));
  EXPECT_EQ(fresh_.node(2).WhyItWaits(), "") << "it is already bootstrapped";
  EXPECT_EQ(standalone_.node(1).current_term(), terms[0]);
  EXPECT_EQ(fresh_.node(2).current_term(), terms[1]);
}

TEST_F(StandaloneNodeTest, ALeaderWithoutAUuidDoesNotRecordItsIncarnation) {
  fresh_.Elect(2);
  ASSERT_EQ(OriginOf(fresh_.node(2)), Origin());
  fresh_.Receive(standalone_.node(1).MakeMessage({2}, fresh_.node(2).current_term().Next(),
                                                 RequestVote{.pre_vote = true, .last_log = {}}));
  fresh_.Run(Seconds(3));
  ASSERT_NE(OriginOf(fresh_.node(2)), Origin());
  EXPECT_EQ(fresh_.node(2).membership().membership.Find({1})->incarnation, Incarnation());
}

// A cluster from release 0.1 has no UUID until its first leader under this release records one.
TEST_F(StandaloneNodeTest, AClusterWithDataButNoUuidKeepsServing) {
  RaftCluster old(3);
  old.Stop(1);
  old.Elect(2);
  ASSERT_TRUE(old.Propose(2, "new data").has_value());
  old.Run(Seconds(1));
  ASSERT_EQ(OriginOf(old.node(2)), Origin());
  TwoClusters network(standalone_, {1}, old, {2, 3});
  network.Run(Seconds(10));
  EXPECT_GT(ForeignNodeReports(old, 2) + ForeignNodeReports(old, 3), 0u);
  EXPECT_EQ(old.node(2).WhyItWaits(), "");
  EXPECT_NE(old.Leader(), 0u);
  ASSERT_TRUE(old.Propose(old.Leader(), "more").has_value());
  network.Run(Seconds(1));
  EXPECT_TRUE(HasCommitted(old.node(3), "more"));
}

// Two nodes ran as a cluster, and are now listed among five initial peers.
TEST(TwoClustersTest, ClustersOfSeveralNodesNeverMix) {
  for (const std::uint64_t elections : {0u, 1u, 6u}) {
    // With 0 elections the old cluster has no UUID, as in release 0.1.
    RaftCluster old(2, elections == 0 ? std::function<void(Config&)>() : WithFiles(100));
    old.Elect(1);
    RaftCluster fresh(5, WithFiles(200));
    fresh.Stop(1);
    fresh.Stop(2);
    for (std::uint64_t i = 0; i < elections; ++i) {
      old.Restart(1);
      old.Elect(2);
      old.Restart(2);
      old.Elect(1);
    }
    ASSERT_TRUE(old.Propose(old.Leader(), "old data").has_value());
    old.Run(Milliseconds(500));
    fresh.Elect(3);
    fresh.Run(Seconds(2));
    ASSERT_TRUE(fresh.Propose(3, "new data").has_value());
    TwoClusters network(old, {1, 2}, fresh, {3, 4, 5});
    network.Run(Seconds(10));
    for (std::uint64_t id = 1; id <= 2; ++id) {
      EXPECT_TRUE(HasCommitted(old.node(id), "old data"));
      EXPECT_FALSE(HasCommitted(old.node(id), "new data"));
      EXPECT_FALSE(old.node(id).expelled());
    }
    EXPECT_NE(old.Leader(), 0u);
    EXPECT_EQ(fresh.Leader(), 3u);
    EXPECT_TRUE(HasCommitted(fresh.node(5), "new data"));
    EXPECT_GT(ForeignNodeReports(old, 1) + ForeignNodeReports(old, 2), 0u);
  }
}

class ForeignNodeTest : public testing::Test {
 protected:
  ForeignNodeTest() : cluster_(3, WithFiles(100)) {
    cluster_.Elect(1);
    cluster_.Run(Milliseconds(500));
    EXPECT_TRUE(cluster_.Propose(1, "ours").has_value());
    cluster_.Run(Milliseconds(500));
  }

  // Returns a message as the real member `from` would send it.
  Message From(std::uint64_t from, std::uint64_t to, Term term, Body body) {
    return MessageWithUuid(OriginOf(cluster_.node(to)), from, to, term, std::move(body));
  }
  Term LaterTerm() { return {cluster_.node(1).current_term().value + 5}; }

  // Expects that the receiver refuses the message, reports a foreign node, and changes no Raft state.
  void ExpectRefused(const Message& message, const std::string& why) {
    const std::uint64_t id = message.to.value;
    const Node& node = cluster_.node(id);
    const Term term = node.current_term();
    const Index last = node.log().last_index();
    const Index committed = node.commit_index();
    const NodeId leader = node.leader();
    const std::uint64_t reports = ForeignNodeReports(cluster_, id);
    cluster_.Receive(message);
    EXPECT_EQ(node.current_term(), term);
    EXPECT_EQ(node.log().last_index(), last);
    EXPECT_EQ(node.commit_index(), committed);
    EXPECT_EQ(node.leader(), leader);
    EXPECT_FALSE(node.expelled());
    EXPECT_EQ(ForeignNodeReports(cluster_, id), reports + 1);
    EXPECT_NE(cluster_.events(id).back().text.find(why), std::string::npos)
        << cluster_.events(id).back().text;
    ASSERT_FALSE(cluster_.network().empty());
    const Message response = cluster_.network().back();
    ASSERT_TRUE(std::holds_alternative<Refused>(response.body));
    EXPECT_EQ(std::get<Refused>(response.body).reason, Refused::Reason::kOtherCluster);
    EXPECT_EQ(std::get<Refused>(response.body).incarnation, message.incarnation);
    cluster_.network().clear();
  }

  RaftCluster cluster_;
};

TEST_F(ForeignNodeTest, AnotherUuidIsRefusedForEveryMessageAndTerm) {
  const Body bodies[] = {AppendEntries{}, AppendEntriesReply{.success = true, .match = {1}},
                         RequestVote{},   RequestVoteReply{.pre_vote = false, .granted = true},
                         TimeoutNow{},    Knock{},
                         ReadIndex{},     InstallSnapshotReply{.match = {1}}};
  std::uint64_t incarnation = 900;
  for (const Body& body : bodies) {
    for (const Term term : {Term{1}, LaterTerm()}) {
      Message message = From(2, 3, term, body);
      message.incarnation = {++incarnation};
      message.origin = {77};
      ExpectRefused(message, "the origin 77, and this one 101");
    }
  }
}

TEST_F(ForeignNodeTest, IsReportedOnceWhileTheMemberWithItsIdAlsoSends) {
  Message message = From(2, 3, Term{1}, Knock{});
  message.incarnation = {900};
  message.origin = {77};
  for (int round = 0; round < 3; ++round) {
    cluster_.Receive(message);
    cluster_.Receive(From(2, 3, Term{1}, Knock{}));
  }
  EXPECT_EQ(ForeignNodeReports(cluster_, 3), 1U);
}

TEST(MembershipClaimsTest, AForeignNodeIsReportedOnceAMinute) {
  MembershipClaims claims;
  for (int second = 0; second < 150; ++second) {
    EXPECT_EQ(claims.Met({2}, {.incarnation = {900}}, Instant() + Seconds(second)),
              second % 60 == 0)
        << second;
  }
}

TEST_F(ForeignNodeTest, AForeignRefusalDoesNotRemoveAMember) {
  for (const auto reason : {Refused::Reason::kRemoved, Refused::Reason::kOtherIncarnation,
                            Refused::Reason::kForgotten, Refused::Reason::kOtherCluster}) {
    for (const Origin origin : {Origin(), Origin{77}}) {
      Message message = From(2, 3, LaterTerm(), Refused{.reason = reason, .incarnation = {103}});
      message.origin = origin;
      cluster_.Receive(message);
      cluster_.Run(Milliseconds(100));
      EXPECT_FALSE(cluster_.node(3).expelled());
      EXPECT_EQ(cluster_.Leader(), 1u);
    }
  }
  cluster_.Receive(From(2, 3, LaterTerm(), Refused{.incarnation = {103}}));
  EXPECT_TRUE(cluster_.node(3).expelled()) << "its own cluster may remove it";
}

TEST_F(ForeignNodeTest, ALaterLeaderWithoutTheUuidIsForeign) {
  Message message = From(2, 3, LaterTerm(), AppendEntries{});
  message.origin = {};
  ExpectRefused(message, "it does not know its cluster's origin");
}

// An entry of one term may be committed in a later one, and a leader between them lacks it.
TEST(ClusterUuidTest, ALeaderFromBeforeTheUuidCommittedIsNotForeign) {
  RaftCluster cluster(3, WithFiles(100));
  const auto carries_uuid = [](const Message& message) {
    const auto* append = std::get_if<AppendEntries>(&message.body);
    return append != nullptr &&
           std::any_of(append->entries.begin(), append->entries.end(), [](const Entry& entry) {
             return entry.kind == EntryKind::kMembership &&
                    DecodeMembership(entry.payload.view())->origin != Origin();
           });
  };
  cluster.Drop(carries_uuid);
  cluster.Elect(2);
  cluster.Run(Milliseconds(200));
  ASSERT_EQ(cluster.node(2).membership().membership.origin, Origin{102});
  ASSERT_EQ(OriginOf(cluster.node(2)), Origin());
  const Term first = cluster.node(2).current_term();

  cluster.Drop(
      [](const Message& message) { return std::holds_alternative<AppendEntries>(message.body); });
  cluster.Elect(1);
  const auto late =
      std::find_if(cluster.sent().rbegin(), cluster.sent().rend(), [&](const auto& sent) {
        return sent.from == NodeId{1} && sent.to == NodeId{2} &&
               std::holds_alternative<AppendEntries>(sent.body);
      });
  ASSERT_NE(late, cluster.sent().rend());
  ASSERT_GT(late->term, first);
  const Message message = *late;

  cluster.Drop({});
  cluster.Isolate(1);
  cluster.Restart(2);
  cluster.Elect(2);
  cluster.Run(Seconds(1));
  ASSERT_EQ(OriginOf(cluster.node(2)), Origin{102});
  ASSERT_LT(cluster.node(2).log().At(cluster.node(2).committed_membership().index).term,
            message.term);
  cluster.Receive(message);
  EXPECT_EQ(ForeignNodeReports(cluster, 2), 0u);
}

TEST_F(ForeignNodeTest, ADelayedAppendFromBeforeTheUuidIsAccepted) {
  ASSERT_EQ(cluster_.node(3).leader(), NodeId{1});
  const std::size_t sent = cluster_.sent().size();
  Message message = From(1, 3, cluster_.node(3).current_term(), AppendEntries{});
  message.origin = {};
  cluster_.Receive(message);
  ASSERT_GT(cluster_.sent().size(), sent);
  EXPECT_TRUE(std::holds_alternative<AppendEntriesReply>(cluster_.sent().back().body));
  // A node that has since timed out on that leader accepts the message too.
  cluster_.Campaign(3);
  ASSERT_EQ(cluster_.node(3).leader(), NodeId());
  cluster_.Receive(message);
  EXPECT_EQ(cluster_.node(3).leader(), NodeId{1});
}

TEST_F(ForeignNodeTest, ACandidateWithoutTheUuidGetsNoVote) {
  Message message =
      From(2, 3, LaterTerm(), RequestVote{.last_log = {{900}, {1}}, .transfer = true});
  message.origin = {};
  const Term term = cluster_.node(3).current_term();
  cluster_.Receive(message);
  EXPECT_EQ(cluster_.node(3).current_term(), term);
  EXPECT_EQ(ForeignNodeReports(cluster_, 3), 0u) << "the sender may be a lagging member";
  message.body = RequestVote{.last_log = {{900}, {LaterTerm().value - 1}}, .transfer = true};
  ExpectRefused(message, "it does not know its cluster's origin");
}

TEST_F(ForeignNodeTest, ASecondLeaderInOneTermIsForeign) {
  ExpectRefused(From(2, 3, cluster_.node(3).current_term(), AppendEntries{}), "and so is node 1");
  ExpectRefused(From(2, 1, cluster_.node(1).current_term(), AppendEntries{}), "and so is node 1");
}

// A copy of a cluster's files has the same UUID, but its log diverges.
TEST_F(ForeignNodeTest, ADivergedCopyIsDetectedByItsLog) {
  const Node& node = cluster_.node(3);
  const Entry last = node.log().At(node.commit_index());
  const Entry before = node.log().At(node.commit_index().Previous());
  const LogPosition previous{before.index, before.term};
  const std::string why =
      "its log has a different entry at index " + std::to_string(last.index.value);
  ExpectRefused(
      From(2, 3, LaterTerm(), AppendEntries{.previous = {last.index, {last.term.value + 1}}}), why);
  ExpectRefused(
      From(1, 3, LaterTerm(),
           AppendEntries{.previous = {last.index, last.term}, .previous_time = last.time.Next()}),
      why);
  Entry other = last;
  other.time = other.time.Next();
  Message message =
      From(2, 3, LaterTerm(), AppendEntries{.previous = previous, .entries = {other}});
  // The node has just reported this sender, so only a fresh history yields another warning.
  MembershipHistory history(node.committed_membership());
  const std::string warning = ForeignNodeDetector().Check(node, history, message).warning;
  EXPECT_TRUE(warning.ends_with(why)) << warning;
  cluster_.Receive(From(2, 3, LaterTerm(), AppendEntries{.previous = previous, .entries = {last}}));
  EXPECT_EQ(node.leader(), NodeId{2}) << "the real member is still accepted";
}

// Reverted volumes repeat a term, and a restarted member does not know which of its entries are committed.
TEST_F(ForeignNodeTest, UncommittedEntriesOfARepeatedTermAreNotContinued) {
  const Entry last = cluster_.node(3).log().At(cluster_.node(3).commit_index());
  const Entry before = cluster_.node(3).log().At(last.index.Previous());
  Entry other = last;
  other.time = before.time;
  ASSERT_LT(other.time, last.time);
  Entry next = other;
  next.index = last.index.Next();
  const LogPosition position{last.index, last.term};
  for (const AppendEntries& append : {
           AppendEntries{.previous = position, .previous_time = last.time.Next()},
           AppendEntries{.previous = {before.index, before.term}, .entries = {other}},
           AppendEntries{.previous = position, .entries = {next}},  // without previous_time
       }) {
    cluster_.Restart(3);
    ASSERT_LT(cluster_.node(3).commit_index(), last.index);
    ExpectRefused(From(2, 3, LaterTerm(), append),
                  "its log has a different entry at index " + std::to_string(last.index.value));
    EXPECT_TRUE(cluster_.node(3).ConflictsWithLeader());
  }
}

TEST(ClusterUuidTest, AReplacementForAnotherClustersMemberIsRefused) {
  Membership membership = MembershipOf({{1}, {2}});
  const MembershipChange change = {
      .add = NewMember{.incarnation = {9}, .replaces = {2}, .origin = {7}}};
  EXPECT_TRUE(std::holds_alternative<Membership>(Change(membership, change))) << "no UUID yet";
  membership.origin = {7};
  EXPECT_TRUE(std::holds_alternative<Membership>(Change(membership, change)));
  membership.origin = {8};
  EXPECT_EQ(std::get<std::string>(Change(membership, change)),
            "the request is for another cluster of the same name, with the origin 7; this "
            "cluster's is 8");
}

}  // namespace
}  // namespace lockstep::raft
