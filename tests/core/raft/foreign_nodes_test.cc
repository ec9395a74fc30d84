// Clusters that were founded apart must never take each other for one.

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

std::uint64_t Met(RaftCluster& cluster, std::uint64_t id) {
  const auto& events = cluster.events(id);
  return static_cast<std::uint64_t>(
      std::count_if(events.begin(), events.end(),
                    [](const Event& event) { return event.kind == Event::Kind::kOtherCluster; }));
}

// Two clusters of one name on one network: what one sends to a number that has a machine in the
// other arrives there.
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
        Cross(sides_[i], sides_[1 - i]);
      }
    }
  }

 private:
  struct Side {
    RaftCluster* cluster;
    std::set<std::uint64_t> machines;
    std::size_t seen = 0;
  };

  void Cross(Side& from, const Side& to) {
    for (; from.seen < from.cluster->sent().size(); ++from.seen) {
      const Message message = from.cluster->sent()[from.seen];
      if (from.machines.count(message.to.value) == 0 && to.machines.count(message.to.value) != 0) {
        to.cluster->Receive(message);
      }
    }
  }

  Side sides_[2];
};

// ---- How a cluster gets its origin

TEST(OriginTest, AClusterHasOneOriginAndTheLatestRulesFromItsBeginning) {
  RaftCluster cluster(3, WithFiles(100));
  cluster.Elect(2);
  cluster.Run(Milliseconds(300));
  for (std::uint64_t id = 1; id <= 3; ++id) {
    EXPECT_EQ(OriginOf(cluster.node(id)), Origin{102});
    EXPECT_EQ(cluster.node(id).committed_membership().membership.rules, kRulesKnown);
  }
  cluster.Elect(3);
  cluster.Run(Seconds(1));
  EXPECT_EQ(OriginOf(cluster.node(1)), Origin{102}) << "for ever";
}

TEST(OriginTest, AMemberThatDoesNotComeDelaysItByAnElectionTimeout) {
  RaftCluster cluster(3, WithFiles(100));
  cluster.Isolate(3);
  cluster.Elect(1);
  cluster.Run(Milliseconds(300));
  EXPECT_EQ(OriginOf(cluster.node(1)), Origin()) << "it may be unable to read it";
  cluster.Run(Seconds(2));
  EXPECT_EQ(OriginOf(cluster.node(1)), Origin{101});
}

TEST(OriginTest, NodesWithoutAnIncarnationWriteNone) {
  RaftCluster cluster(3);
  cluster.Elect(1);
  cluster.Run(Seconds(3));
  EXPECT_TRUE(cluster.node(1).membership().membership.IsPlain());
  EXPECT_EQ(cluster.node(1).log().last_index(), Index{1});
}

// Leaders come and go in the middle of it.
RC_GTEST_PROP(OriginProperty, TheLogsOfAClusterNeverHaveTwoOrigins, ()) {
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
      RC_ASSERT(Met(cluster, each) == 0u);
    }
  }
  seen.erase(Origin());
  RC_ASSERT(seen.size() <= 1u);
  cluster.Heal();
  cluster.Run(Seconds(10));
  for (std::uint64_t each = 1; each <= 3; ++each) {
    RC_ASSERT(OriginOf(cluster.node(each)) != Origin());
    RC_ASSERT(seen.empty() || OriginOf(cluster.node(each)) == *seen.begin());
    RC_ASSERT(Met(cluster, each) == 0u);
  }
}

// It has no log yet by which it could tell them apart.
TEST(OriginTest, WhoJoinsAClusterTakesNoLeaderOfAnotherForItsOwn) {
  Config config;
  config.cluster = {1};
  config.id = {4};
  config.incarnation = {9};
  AppliedState applied;
  applied.membership.membership.origin = {7};
  std::string error;
  std::optional<Node> node = Node::Start(config, {}, applied, Random(1), Instant(), &error);
  ASSERT_TRUE(node.has_value()) << error;
  const auto hear = [&node](std::uint64_t leader, Origin origin) {
    node->Receive({.cluster = {1},
                   .from = {leader},
                   .to = {4},
                   .incarnation = {100 + leader},
                   .term = {leader},
                   .body = AppendEntries(),
                   .state = {},
                   .origin = origin,
                   .rules_known = kRulesKnown},
                  Instant{1});
  };
  hear(2, {77});
  EXPECT_EQ(node->leader(), NodeId());
  hear(1, {7});
  EXPECT_EQ(node->leader(), NodeId{1});
}

// ---- Clusters that meet

// Node 1 was tried alone and has data. Then it is started with a list of three.
class TriedAloneTest : public testing::Test {
 protected:
  TriedAloneTest() : alone_(1, WithFiles(100)), fresh_(3, WithFiles(200)) {
    fresh_.Stop(1);
    alone_.Elect(1);
    EXPECT_TRUE(alone_.Propose(1, "of old").has_value());
    alone_.Run(Milliseconds(100));
  }

  void ExpectBothServeTheirOwn() {
    EXPECT_EQ(alone_.Leader(), 1u);
    EXPECT_TRUE(HasCommitted(alone_.node(1), "of old"));
    EXPECT_GT(Met(alone_, 1), 0u);
    EXPECT_FALSE(alone_.node(1).expelled());
    for (std::uint64_t id = 2; id <= 3; ++id) {
      EXPECT_FALSE(fresh_.node(id).expelled());
    }
  }

  RaftCluster alone_;
  RaftCluster fresh_;
};

TEST_F(TriedAloneTest, NewNodesFoundNoOtherClusterBesideTheOneOfAMember) {
  TwoClusters network(alone_, {1}, fresh_, {2, 3});
  const Term term = alone_.node(1).current_term();
  network.Run(Seconds(20));
  ExpectBothServeTheirOwn();
  EXPECT_EQ(alone_.node(1).current_term(), term) << "nobody deposed it";
  EXPECT_EQ(fresh_.Leader(), 0u);
  EXPECT_GT(Met(fresh_, 2), 0u);
  EXPECT_LT(Met(fresh_, 2), 3u) << "not again and again";
  EXPECT_NE(fresh_.node(2).WhyItWaits(), "");
  EXPECT_EQ(alone_.node(1).WhyItWaits(), "");
}

// Its cluster has never had the lower numbers, and cannot tell them from those of removed members.
TEST(MeetingTest, WhoWasTriedAloneEndsNobodyWithALowerNumber) {
  RaftCluster fresh(3, WithFiles(200));
  fresh.Stop(3);
  RaftCluster alone(3, WithFiles(100));
  alone.Stop(1);
  alone.Stop(2);
  alone.StartAlone(3);
  alone.Elect(3);
  alone.Run(Milliseconds(100));
  TwoClusters network(alone, {3}, fresh, {1, 2});
  network.Run(Seconds(10));
  EXPECT_EQ(alone.Leader(), 3u);
  for (const std::uint64_t id : {1, 2}) {
    EXPECT_FALSE(fresh.node(id).expelled());
    EXPECT_NE(fresh.node(id).WhyItWaits(), "");
  }
}

// After a restart a member of a founded cluster has its log, and does not know what of it counts.
TEST(MeetingTest, NorAMemberThatHasJustStarted) {
  RaftCluster cluster(3, WithFiles(200));
  cluster.Stop(3);
  cluster.Elect(1);
  cluster.Run(Seconds(3));
  cluster.Restart(2);
  ASSERT_EQ(OriginOf(cluster.node(2)), Origin());
  ASSERT_NE(cluster.node(2).membership().membership.origin, Origin());
  cluster.Receive({.cluster = {1},
                   .from = {3},
                   .to = {2},
                   .incarnation = {103},
                   .term = cluster.node(2).current_term(),
                   .body = Refused{.reason = Refused::Reason::kRemoved, .incarnation = {202}},
                   .state = {},
                   .origin = {},
                   .rules_known = kRulesKnown});
  EXPECT_FALSE(cluster.node(2).expelled());
  cluster.Run(Seconds(5));
  EXPECT_NE(cluster.Leader(), 0u);
  EXPECT_EQ(cluster.node(2).WhyItWaits(), "");
}

// The other members have lost their data and bootstrapped again. One of them is no longer in the survivor's
// latest configuration, and the survivor has no checkpoint to tell it what was committed.
TEST(MeetingTest, ARestartedSurvivorKeepsItsLog) {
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
  cluster.Receive({.cluster = {1},
                   .from = {1},
                   .to = {2},
                   .incarnation = {101},
                   .term = term,
                   .body = AppendEntries{.previous = {}, .entries = Entries(1, {term.value})},
                   .state = {},
                   .origin = {},
                   .rules_known = kRulesKnown});
  EXPECT_EQ(cluster.node(2).log().last(), last);
  EXPECT_EQ(cluster.node(2).leader(), NodeId());
}

TEST_F(TriedAloneTest, WhoHasGoneIsNoStrangerAnyMore) {
  const auto strangers = [this] { return alone_.node(1).claims().StrangersOfLate(alone_.now()); };
  {
    TwoClusters network(alone_, {1}, fresh_, {2, 3});
    network.Run(Seconds(5));
  }
  EXPECT_EQ(strangers().count({2}), 1u);
  EXPECT_EQ(strangers().count({3}), 1u);
  alone_.Run(Seconds(61));
  EXPECT_TRUE(strangers().empty());
}

TEST_F(TriedAloneTest, TheyFoundOneOnceThatMemberIsMadeAnew) {
  {
    TwoClusters network(alone_, {1}, fresh_, {2, 3});
    network.Run(Seconds(5));
  }
  fresh_.Restart(1);
  fresh_.Run(Seconds(10));
  EXPECT_NE(fresh_.Leader(), 0u);
  EXPECT_NE(OriginOf(fresh_.node(1)), Origin());
}

TEST_F(TriedAloneTest, AClusterThatWasFoundedMeanwhileGoesItsOwnWay) {
  fresh_.Elect(2);
  fresh_.Run(Seconds(2));
  EXPECT_TRUE(fresh_.Propose(2, "of new").has_value());
  const Term terms[] = {alone_.node(1).current_term(), fresh_.node(2).current_term()};
  TwoClusters network(alone_, {1}, fresh_, {2, 3});
  network.Run(Seconds(20));
  ExpectBothServeTheirOwn();
  EXPECT_EQ(fresh_.Leader(), 2u);
  EXPECT_TRUE(HasCommitted(fresh_.node(3), "of new"));
  EXPECT_FALSE(HasCommitted(alone_.node(1), "of new"));
  EXPECT_GT(Met(fresh_, 2), 0u);
  EXPECT_EQ(fresh_.node(2).claims().Find({1}, {101})->origin, OriginOf(alone_.node(1)));
  EXPECT_EQ(fresh_.node(2).WhyItWaits(), "") << "it belongs to one";
  EXPECT_EQ(alone_.node(1).current_term(), terms[0]);
  EXPECT_EQ(fresh_.node(2).current_term(), terms[1]);
}

TEST_F(TriedAloneTest, ALeaderWithoutAnOriginDoesNotRecordItAsAMember) {
  fresh_.Elect(2);
  ASSERT_EQ(OriginOf(fresh_.node(2)), Origin());
  fresh_.Receive(alone_.node(1).MakeMessage({2}, fresh_.node(2).current_term().Next(),
                                            RequestVote{.pre_vote = true, .last_log = {}}));
  fresh_.Run(Seconds(3));
  ASSERT_NE(OriginOf(fresh_.node(2)), Origin());
  EXPECT_EQ(fresh_.node(2).membership().membership.Find({1})->incarnation, Incarnation());
}

// As those of the first release do until all of them know what an origin is.
TEST_F(TriedAloneTest, AClusterThatHoldsDataWaitsForNobodyThoughItHasNoOrigin) {
  RaftCluster old(3);
  old.Stop(1);
  old.Elect(2);
  ASSERT_TRUE(old.Propose(2, "of new").has_value());
  old.Run(Seconds(1));
  ASSERT_EQ(OriginOf(old.node(2)), Origin());
  TwoClusters network(alone_, {1}, old, {2, 3});
  network.Run(Seconds(10));
  EXPECT_GT(Met(old, 2) + Met(old, 3), 0u);
  EXPECT_EQ(old.node(2).WhyItWaits(), "");
  EXPECT_NE(old.Leader(), 0u);
  ASSERT_TRUE(old.Propose(old.Leader(), "more").has_value());
  network.Run(Seconds(1));
  EXPECT_TRUE(HasCommitted(old.node(3), "more"));
}

// Two were tried as a cluster, and are now two of a list of five.
TEST(MeetingTest, ClustersOfSeveralNodesNeverMix) {
  for (const std::uint64_t elections : {0u, 1u, 6u}) {
    // That of no elections has no origin, as clusters of the first release.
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
    ASSERT_TRUE(old.Propose(old.Leader(), "of old").has_value());
    old.Run(Milliseconds(500));
    fresh.Elect(3);
    fresh.Run(Seconds(2));
    ASSERT_TRUE(fresh.Propose(3, "of new").has_value());
    TwoClusters network(old, {1, 2}, fresh, {3, 4, 5});
    network.Run(Seconds(10));
    for (std::uint64_t id = 1; id <= 2; ++id) {
      EXPECT_TRUE(HasCommitted(old.node(id), "of old"));
      EXPECT_FALSE(HasCommitted(old.node(id), "of new"));
      EXPECT_FALSE(old.node(id).expelled());
    }
    EXPECT_NE(old.Leader(), 0u);
    EXPECT_EQ(fresh.Leader(), 3u);
    EXPECT_TRUE(HasCommitted(fresh.node(5), "of new"));
    EXPECT_GT(Met(old, 1) + Met(old, 2), 0u);
  }
}

class StrangerTest : public testing::Test {
 protected:
  StrangerTest() : cluster_(3, WithFiles(100)) {
    cluster_.Elect(1);
    cluster_.Run(Milliseconds(500));
    EXPECT_TRUE(cluster_.Propose(1, "ours").has_value());
    cluster_.Run(Milliseconds(500));
  }

  // From the member `from` itself, unless it is altered.
  Message From(std::uint64_t from, std::uint64_t to, Term term, Body body) {
    return {.cluster = {1},
            .from = {from},
            .to = {to},
            .incarnation = {100 + from},
            .term = term,
            .body = std::move(body),
            .state = {},
            .origin = OriginOf(cluster_.node(to)),
            .rules_known = kRulesKnown};
  }
  Term Later() { return {cluster_.node(1).current_term().value + 5}; }

  // The message changes nothing but that the node says what it has met.
  void ExpectRefused(const Message& message, const std::string& why) {
    const std::uint64_t id = message.to.value;
    const Node& node = cluster_.node(id);
    const Term term = node.current_term();
    const Index last = node.log().last_index();
    const Index committed = node.commit_index();
    const NodeId leader = node.leader();
    const std::uint64_t met = Met(cluster_, id);
    cluster_.Receive(message);
    EXPECT_EQ(node.current_term(), term);
    EXPECT_EQ(node.log().last_index(), last);
    EXPECT_EQ(node.commit_index(), committed);
    EXPECT_EQ(node.leader(), leader);
    EXPECT_FALSE(node.expelled());
    EXPECT_EQ(Met(cluster_, id), met + 1);
    EXPECT_NE(cluster_.events(id).back().text.find(why), std::string::npos)
        << cluster_.events(id).back().text;
    ASSERT_FALSE(cluster_.network().empty());
    const Message answer = cluster_.network().back();
    ASSERT_TRUE(std::holds_alternative<Refused>(answer.body));
    EXPECT_EQ(std::get<Refused>(answer.body).reason, Refused::Reason::kOtherCluster);
    EXPECT_EQ(std::get<Refused>(answer.body).incarnation, message.incarnation);
    cluster_.network().clear();
  }

  RaftCluster cluster_;
};

TEST_F(StrangerTest, AnotherOriginIsRefusedWhateverItSaysAndInWhateverTerm) {
  const Body bodies[] = {AppendEntries{}, AppendEntriesReply{.success = true, .match = {1}},
                         RequestVote{},   RequestVoteReply{.pre_vote = false, .granted = true},
                         TimeoutNow{},    Knock{},
                         ReadIndex{},     InstallSnapshotReply{.match = {1}}};
  std::uint64_t incarnation = 900;
  for (const Body& body : bodies) {
    for (const Term term : {Term{1}, Later()}) {
      Message message = From(2, 3, term, body);
      message.incarnation = {++incarnation};
      message.origin = {77};
      ExpectRefused(message, "the origin 77, and this one 101");
    }
  }
}

TEST_F(StrangerTest, ItIsReportedOnceWhileTheMemberWithItsIdAlsoSends) {
  Message message = From(2, 3, Term{1}, Knock{});
  message.incarnation = {900};
  message.origin = {77};
  for (int round = 0; round < 3; ++round) {
    cluster_.Receive(message);
    cluster_.Receive(From(2, 3, Term{1}, Knock{}));
  }
  EXPECT_EQ(Met(cluster_, 3), 1U);
}

TEST(MembershipClaimsTest, AStrangerIsReportedOnceAMinute) {
  MembershipClaims claims;
  for (int second = 0; second < 150; ++second) {
    EXPECT_EQ(claims.Met({2}, {.incarnation = {900}}, Instant() + Seconds(second)),
              second % 60 == 0)
        << second;
  }
}

TEST_F(StrangerTest, WhatAnotherClusterSaysOfThisNodeEndsNothing) {
  for (const auto reason : {Refused::Reason::kRemoved, Refused::Reason::kOtherIncarnation,
                            Refused::Reason::kForgotten, Refused::Reason::kOtherCluster}) {
    for (const Origin origin : {Origin(), Origin{77}}) {
      Message message = From(2, 3, Later(), Refused{.reason = reason, .incarnation = {103}});
      message.origin = origin;
      cluster_.Receive(message);
      cluster_.Run(Milliseconds(100));
      EXPECT_FALSE(cluster_.node(3).expelled());
      EXPECT_EQ(cluster_.Leader(), 1u);
    }
  }
  cluster_.Receive(From(2, 3, Later(), Refused{.incarnation = {103}}));
  EXPECT_TRUE(cluster_.node(3).expelled()) << "its own cluster may say it";
}

TEST_F(StrangerTest, ALaterLeaderWithoutTheOriginIsOfAnotherCluster) {
  Message message = From(2, 3, Later(), AppendEntries{});
  message.origin = {};
  ExpectRefused(message, "it does not know its cluster's origin");
}

// An entry of one term may be committed in a later one, and a leader between them lacks it.
TEST(OriginTest, WhoLedBeforeItWasCommittedIsAMember) {
  RaftCluster cluster(3, WithFiles(100));
  const auto brings_origin = [](const Message& message) {
    const auto* append = std::get_if<AppendEntries>(&message.body);
    return append != nullptr &&
           std::any_of(append->entries.begin(), append->entries.end(), [](const Entry& entry) {
             return entry.kind == EntryKind::kMembership &&
                    DecodeMembership(entry.payload.view())->origin != Origin();
           });
  };
  cluster.Drop(brings_origin);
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
  EXPECT_EQ(Met(cluster, 2), 0u);
}

TEST_F(StrangerTest, WhatItsOwnLeaderSaidBeforeItWroteTheOriginStillCounts) {
  ASSERT_EQ(cluster_.node(3).leader(), NodeId{1});
  const std::size_t sent = cluster_.sent().size();
  Message message = From(1, 3, cluster_.node(3).current_term(), AppendEntries{});
  message.origin = {};
  cluster_.Receive(message);
  ASSERT_GT(cluster_.sent().size(), sent);
  EXPECT_TRUE(std::holds_alternative<AppendEntriesReply>(cluster_.sent().back().body));
  // Also by who has given that leader up since.
  cluster_.Campaign(3);
  ASSERT_EQ(cluster_.node(3).leader(), NodeId());
  cluster_.Receive(message);
  EXPECT_EQ(cluster_.node(3).leader(), NodeId{1});
}

TEST_F(StrangerTest, AVoteIsNotGivenToWhoLacksTheOriginHoweverLongItsLog) {
  Message message = From(2, 3, Later(), RequestVote{.last_log = {{900}, {1}}, .transfer = true});
  message.origin = {};
  const Term term = cluster_.node(3).current_term();
  cluster_.Receive(message);
  EXPECT_EQ(cluster_.node(3).current_term(), term);
  EXPECT_EQ(Met(cluster_, 3), 0u) << "it may be a member that was away";
  message.body = RequestVote{.last_log = {{900}, {Later().value - 1}}, .transfer = true};
  ExpectRefused(message, "it does not know its cluster's origin");
}

TEST_F(StrangerTest, TwoLeadersOfOneTermAreOfTwoClusters) {
  ExpectRefused(From(2, 3, cluster_.node(3).current_term(), AppendEntries{}), "and so is node 1");
  ExpectRefused(From(2, 1, cluster_.node(1).current_term(), AppendEntries{}), "and so is node 1");
}

// Copies of a cluster's files have its origin, and go ways of their own.
TEST_F(StrangerTest, ACopyThatWentAnotherWayIsKnownByItsLog) {
  const Node& node = cluster_.node(3);
  const Entry last = node.log().At(node.commit_index());
  const Entry before = node.log().At(node.commit_index().Previous());
  const LogPosition previous{before.index, before.term};
  const std::string why =
      "its log has a different entry at index " + std::to_string(last.index.value);
  ExpectRefused(From(2, 3, Later(), AppendEntries{.previous = {last.index, {last.term.value + 1}}}),
                why);
  ExpectRefused(
      From(1, 3, Later(),
           AppendEntries{.previous = {last.index, last.term}, .previous_time = last.time.Next()}),
      why);
  Entry other = last;
  other.time = other.time.Next();
  Message message = From(2, 3, Later(), AppendEntries{.previous = previous, .entries = {other}});
  EXPECT_EQ(OtherByLog({.self = {3},
                        .history = MembershipHistory(node.committed_membership()),
                        .log = node.log(),
                        .commit_index = node.commit_index(),
                        .term = node.current_term(),
                        .leader = {},
                        .origin_since = {}},
                       message),
            why);
  cluster_.Receive(From(2, 3, Later(), AppendEntries{.previous = previous, .entries = {last}}));
  EXPECT_EQ(node.leader(), NodeId{2}) << "the member itself is listened to";
}

// Reverted volumes repeat a term, and a restarted member does not know which of its entries are committed.
TEST_F(StrangerTest, UncommittedEntriesOfARepeatedTermAreNotContinued) {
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
    ExpectRefused(From(2, 3, Later(), append),
                  "its log has a different entry at index " + std::to_string(last.index.value));
    EXPECT_TRUE(cluster_.node(3).ConflictsWithLeader());
  }
}

TEST(OriginTest, WhoLostTheFilesOfAnotherClustersMemberIsNotTakenIn) {
  Membership membership = MembershipOf({{1}, {2}});
  const MembershipChange change = {
      .add = NewMember{.incarnation = {9}, .replaces = {2}, .origin = {7}}};
  EXPECT_TRUE(std::holds_alternative<Membership>(Change(membership, change))) << "not known yet";
  membership.origin = {7};
  EXPECT_TRUE(std::holds_alternative<Membership>(Change(membership, change)));
  membership.origin = {8};
  EXPECT_EQ(std::get<std::string>(Change(membership, change)),
            "the request is for another cluster of the same name, with the origin 7; this "
            "cluster's is 8");
}

}  // namespace
}  // namespace lockstep::raft
