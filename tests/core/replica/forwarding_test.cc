#include "core/replica/forwarding.h"

#include <gtest/gtest.h>

#include <string>
#include <variant>
#include <vector>

#include "core/kv/codec.h"
#include "core/raft/node.h"
#include "tests/core/replica/replicas.h"

namespace lockstep {
namespace {

class ForwardingTest : public ThreeReplicasTest {
 protected:
  RequestId ForwardPut(const std::string& key, Duration timeout = Seconds(1)) {
    return replicas_.Submit(follower_, PutCommand(key, "v"), timeout, true);
  }
  const kv::TransactionResult* ResultOf(RequestId id) {
    const auto* command = replicas_.FindReply<kv::CommandResult>(id);
    return command == nullptr ? nullptr : std::get_if<kv::TransactionResult>(command);
  }
  std::uint64_t VersionOf(const std::string& key) {
    const auto found = replicas_.replica(leader_).machine().Find(key);
    return found.has_value() ? found->version : 0;
  }

  // Delivers messages while no time passes, and returns how many they were.
  int DeliverAll() {
    int messages = 0;
    while (replicas_.DeliverNext()) ++messages;
    return messages;
  }
};

TEST_F(ForwardingTest, AFollowerRepliesAfterApplyingTheCommand) {
  const RequestId id = ForwardPut("k");
  replicas_.Run(Milliseconds(300));
  ASSERT_NE(ResultOf(id), nullptr);
  EXPECT_EQ(replicas_.replica(follower_).machine().Find("k")->mod_revision, ResultOf(id)->revision);
}

TEST_F(ForwardingTest, AMemberWithoutALeaderKeepsNoExpiredCommands) {
  replicas_.Isolate(follower_);
  replicas_.Run(Seconds(3));
  ASSERT_EQ(replicas_.replica(follower_).node().leader(), NodeId());
  for (int i = 0; i < 10; ++i) {
    ForwardPut("k", Milliseconds(50));
    EXPECT_EQ(replicas_.replica(follower_).GetSizes().forwarded_commands, 1u);
    replicas_.Run(Milliseconds(100));
  }
  EXPECT_EQ(replicas_.replica(follower_).GetSizes().forwarded_commands, 0u);
}

TEST_F(ForwardingTest, ALostCommandFailsAsUnknownBeforeItsDeadline) {
  const raft::Config& config = replicas_.replica(follower_).node().config();
  replicas_.Isolate(follower_);
  const RequestId id = ForwardPut("k", Seconds(600));
  DeliverAll();
  replicas_.Heal();
  replicas_.Run(config.disk_stall_timeout + config.election_timeout);
  EXPECT_FALSE(replicas_.HasReply(id));
  replicas_.Run(config.election_timeout * 2);
  EXPECT_EQ(replicas_.RefusalOf(id), Reason::kTimedOut);
  EXPECT_EQ(replicas_.replica(follower_).node().leader(), NodeId{leader_});
}

TEST_F(ForwardingTest, TheReplyWaitsForNoHeartbeat) {
  const RequestId first = ForwardPut("k");
  const RequestId second = ForwardPut("l");
  DeliverAll();
  EXPECT_NE(ResultOf(first), nullptr);
  EXPECT_NE(ResultOf(second), nullptr);
}

TEST_F(ForwardingTest, AFollowerWithAWatchWaitsForNoHeartbeat) {
  replicas_.replica(follower_).Watch({1}, CreateWatch{.keys = {"k", ""}}, replicas_.now());
  replicas_.Submit(leader_, PutCommand("k", "v"));
  DeliverAll();
  EXPECT_TRUE(replicas_.replica(follower_).machine().Find("k").has_value());
}

TEST_F(ForwardingTest, FollowersWithoutClientsGetNoMessageForAFrequentCommit) {
  replicas_.Put(leader_, "previous", "v");
  replicas_.Submit(leader_, PutCommand("k", "v"));
  EXPECT_EQ(DeliverAll(), 4) << "two appends and their responses";
}

TEST_F(ForwardingTest, WithoutForwardingTheRefusalNamesTheLeader) {
  const Refusal refusal = replicas_.CallForRefusal(follower_, PutCommand("k", "v"));
  EXPECT_EQ(refusal.reason, Reason::kNotLeader);
  EXPECT_EQ(refusal.leader, NodeId{leader_});
}

TEST_F(ForwardingTest, ADuplicatedCommandIsProposedOnce) {
  const RequestId id = ForwardPut("k");
  std::deque<raft::Message>& network = replicas_.network();
  std::size_t copies = 0;
  for (const raft::Message& message : std::vector<raft::Message>(network.begin(), network.end())) {
    if (std::holds_alternative<raft::Forward>(message.body)) {
      network.push_back(message);
      ++copies;
    }
  }
  ASSERT_EQ(copies, 1u);
  replicas_.Run(Milliseconds(300));
  EXPECT_NE(ResultOf(id), nullptr);
  EXPECT_EQ(VersionOf("k"), 1u);
}

TEST_F(ForwardingTest, AnEncodedCommandThatExceedsAnEntryIsRefused) {
  const RequestId id{1'000'000};
  replicas_.Offer(
      follower_,
      {.id = id,
       .body = kv::Transact(),
       .forwards = true,
       .encoded = kv::EncodeCommand(PutCommand("k", std::string(kv::kCommandBytesMax, 'v')))},
      replicas_.now());
  replicas_.Run(Milliseconds(300));
  ASSERT_NE(replicas_.FindReply<Refusal>(id), nullptr);
  EXPECT_EQ(replicas_.FindReply<Refusal>(id)->reason, Reason::kInvalid);
}

TEST_F(ForwardingTest, ACommandWaitsForALeader) {
  // The leader is isolated, and the others elect a new one.
  replicas_.Isolate(leader_);
  replicas_.Run(Milliseconds(1500));
  const RequestId id = ForwardPut("k", Seconds(10));
  replicas_.Run(Seconds(5));
  EXPECT_TRUE(ResultOf(id) != nullptr || replicas_.RefusalOf(id) == Reason::kTimedOut);
  const RequestId later = ForwardPut("l", Seconds(10));
  replicas_.Run(Seconds(1));
  EXPECT_NE(ResultOf(later), nullptr);
}

TEST_F(ForwardingTest, ALeaderChangeMakesTheOutcomeUnknown) {
  replicas_.Isolate(leader_);
  const RequestId id = ForwardPut("k", Seconds(30));
  replicas_.Run(Seconds(5));
  EXPECT_EQ(replicas_.RefusalOf(id), Reason::kTimedOut);
}

TEST(FullLogTest, OwnAndForwardedWritesTakeTurns) {
  Replicas replicas(3, [](ReplicaConfig& config) { config.raft.uncommitted_bytes_max = 1; });
  const std::uint64_t leader = replicas.Leader();
  const Revision before = replicas.replica(leader).machine().revision();
  for (const char* key : {"1", "2", "5", "6"}) {
    replicas.Forward(leader, PutCommand(key, "v"), Seconds(1));
  }
  replicas.Forward(leader % 3 + 1, PutCommand("3", "v"), Seconds(1));
  replicas.Forward((leader + 1) % 3 + 1, PutCommand("4", "v"), Seconds(1));
  while (replicas.DeliverNext()) {
    const raft::Node& node = replicas.replica(leader).node();
    ASSERT_LE(node.log().last_index(), node.commit_index().Next());
  }
  for (std::uint64_t turn = 1; turn <= 6; ++turn) {
    const auto found = replicas.replica(leader).machine().Find(std::to_string(turn));
    ASSERT_TRUE(found.has_value()) << turn;
    EXPECT_EQ(found->mod_revision.value, before.value + turn);
  }
}

TEST(FullLogTest, WritesDoNotStarveCompaction) {
  Replicas replicas(3, [](ReplicaConfig& config) {
    config.raft.uncommitted_bytes_max = 1;
    config.history_bytes = 5000;
  });
  const std::uint64_t leader = replicas.Leader();
  RequestId last;
  for (int i = 0; i < 100; ++i) {
    last = replicas.Submit(leader, PutCommand("k", std::string(500, 'v')));
  }
  while (replicas.DeliverNext()) {
    ASSERT_LE(replicas.replica(leader).machine().store().history().past_bytes(), 10'000U);
  }
  EXPECT_NE(replicas.FindReply<kv::CommandResult>(last), nullptr);
}

TEST(FullLogTest, ACompactionThatDidNotFitFollowsTheNextCommit) {
  Replicas replicas(3, [](ReplicaConfig& config) {
    config.raft.uncommitted_bytes_max = 1;
    config.history_age = Milliseconds(100);
  });
  const std::uint64_t leader = replicas.Leader();
  replicas.Put(leader, "k", "1");
  const kv::Machine& machine = replicas.replica(leader).machine();
  const Revision revision = machine.revision();
  replicas.Isolate(leader);
  replicas.Submit(leader, PutCommand("k", "2"));
  replicas.Run(Milliseconds(200));
  ASSERT_LT(machine.store().history().compacted(), revision);
  replicas.Heal();
  replicas.Run(Milliseconds(600));
  EXPECT_GE(machine.store().history().compacted(), revision);
}

TEST(FullLogTest, ALargeWriteAndAnotherFollowersSmallOnesAllWait) {
  Replicas replicas(3, [](ReplicaConfig& config) { config.raft.uncommitted_bytes_max = 1000; });
  const std::uint64_t leader = replicas.Leader();
  const auto put = [&](std::uint64_t node, std::size_t bytes) {
    return replicas.Forward(node, PutCommand("k", std::string(bytes, 'v')), Seconds(1));
  };
  const std::uint64_t other = (leader + 1) % 3 + 1;
  const RequestId puts[] = {put(leader, 2000), put(leader % 3 + 1, 2000), put(other, 1),
                            put(other, 1)};
  replicas.Run(Milliseconds(300));
  for (const RequestId id : puts) {
    EXPECT_NE(replicas.FindReply<kv::CommandResult>(id), nullptr);
  }
}

TEST_F(ForwardingTest, CommandErrorsAreReturned) {
  const RequestId id = replicas_.Submit(follower_, kv::Compact{{99}}, Seconds(1), true);
  replicas_.Run(Milliseconds(300));
  EXPECT_EQ(std::get<kv::CommandResult>(replicas_.replies().at(id)),
            kv::CommandResult(Reason::kFutureRevision));
}

}  // namespace
}  // namespace lockstep
