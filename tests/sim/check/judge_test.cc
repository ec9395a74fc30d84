// What the judge itself looks at: that disks keep what was synced, and that nodes are what they
// write.

#include "sim/check/judge/judge.h"

#include <gtest/gtest.h>

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "core/kv/codec.h"
#include "core/kv/command/requests.h"
#include "core/raft/node.h"
#include "core/random.h"
#include "sim/base/violation.h"
#include "tests/sim/helpers.h"

namespace lockstep::sim {
namespace {

constexpr NodeId kNode{1};

raft::Write Appending(std::uint64_t index) {
  raft::Write write;
  write.id = WriteId{index};
  write.entries.push_back(
      {.index = {index},
       .term = {1},
       .time = {},
       .kind = raft::EntryKind::kCommand,
       .payload = Bytes(kv::EncodeCommand(kv::Transact{
           .session = {}, .transaction = kv::PutTransaction("k", std::to_string(index))}))});
  return write;
}

StoredState Holding(const std::vector<raft::Write>& writes) {
  StoredState stored;
  for (const raft::Write& write : writes) {
    stored.log.entries.push_back(write.entries.front());
  }
  return stored;
}

class JudgeTest : public testing::Test {
 protected:
  JudgeTest() : judge_(1, probes_) { judge_.Started(kNode, {}); }

  void Store(const std::vector<raft::Write>& writes) {
    for (const raft::Write& write : writes) {
      judge_.Wrote(kNode, write);
    }
    judge_.StoringLog(kNode, writes);
  }

  std::string BrokenByStart(const StoredState& stored) {
    return Broken([&] { judge_.Started(kNode, stored); });
  }

  ProbeCounts probes_;
  Judge judge_;
};

TEST_F(JudgeTest, FindsThatASyncedEntryIsGone) {
  Store({Appending(1)});
  judge_.LogStored(kNode);
  EXPECT_EQ(BrokenByStart(Holding({})), "durability");
}

TEST_F(JudgeTest, ATransactionUnderWayIsThereWhollyOrNotAtAll) {
  const std::vector<raft::Write> both = {Appending(1), Appending(2)};
  Store(both);
  EXPECT_EQ(BrokenByStart(Holding({both[0]})), "durability");
}

TEST_F(JudgeTest, ATransactionUnderWayMayBeThere) {
  const std::vector<raft::Write> both = {Appending(1), Appending(2)};
  Store(both);
  EXPECT_EQ(BrokenByStart(Holding(both)), "");
  EXPECT_EQ(probes_.Of(Probe::kUnacknowledgedWriteSurvived), 1U);
  // It was found, and must be there from now on.
  EXPECT_EQ(BrokenByStart(Holding({})), "durability");
}

TEST_F(JudgeTest, ATransactionUnderWayMayBeLost) {
  Store({Appending(1)});
  EXPECT_EQ(BrokenByStart(Holding({})), "");
  EXPECT_EQ(probes_.Of(Probe::kUnacknowledgedWriteLost), 1U);
}

TEST_F(JudgeTest, FindsThatAStoredStateIsGone) {
  kv::Summary summary;
  summary.applied_index = {1};
  judge_.StoringState(kNode, summary);
  judge_.StateStored(kNode);
  EXPECT_EQ(BrokenByStart({}), "durability");
}

TEST_F(JudgeTest, FindsALogThatWasCompactedBeyondTheState) {
  Store({Appending(1)});
  judge_.LogStored(kNode);
  raft::Write compaction;
  compaction.id = {2};
  compaction.compact_to = {Index{1}, Term{1}};
  EXPECT_EQ(Broken([&] {
              Store({compaction});
              judge_.LogStored(kNode);
            }),
            "durability");
}

TEST_F(JudgeTest, ADiskThatMayHaveForgottenIsBelievedAndRemembered) {
  Store({Appending(1)});
  judge_.LogStored(kNode);
  judge_.Started(kNode, Holding({Appending(1)}), true);
  EXPECT_FALSE(judge_.promises_are_void());
  judge_.Started(kNode, Holding({}), true);
  EXPECT_TRUE(judge_.promises_are_void());
}

TEST(JudgeOfMembersTest, FindsACampaignOfWhoNeverWasAVoter) {
  ProbeCounts probes;
  Judge judge(3, probes);
  judge.Begin(raft::MembershipOf({NodeId{1}}));
  judge.Started(NodeId{1}, {});
  raft::Membership changed = raft::MembershipOf({NodeId{1}, NodeId{2}});
  changed.members[NodeId{3}] = {.learner = true};
  changed.next_id = NodeId{4};
  judge.Wrote(NodeId{1}, {.id = {1},
                          .hard_state = {},
                          .reset_to = {},
                          .entries = {{.index = {1},
                                       .term = {1},
                                       .time = {},
                                       .kind = raft::EntryKind::kMembership,
                                       .payload = Bytes(raft::EncodeMembership(changed))}},
                          .compact_to = {}});
  EXPECT_EQ(Broken([&] { judge.Campaigns(NodeId{1}); }), "");
  EXPECT_EQ(Broken([&] { judge.Campaigns(NodeId{2}); }), "");
  EXPECT_EQ(Broken([&] { judge.Campaigns(NodeId{3}); }), "campaigning");
}

// Whose memory was altered may tell others of it; they are wrong only where such are a majority.
TEST(JudgeOfMembersTest, KnowsWhenAlteredDataMayCount) {
  ProbeCounts probes;
  Judge judge(3, probes);
  judge.Begin(raft::MembershipOf({NodeId{1}, NodeId{2}, NodeId{3}}));
  EXPECT_FALSE(judge.HasSeenAlteredData());
  judge.Altered(NodeId{1}, true);
  judge.Altered(NodeId{1}, false);
  EXPECT_TRUE(judge.HasSeenAlteredData());
  EXPECT_FALSE(judge.AlteredDataMayCount());
  judge.Altered(NodeId{2}, true);
  EXPECT_TRUE(judge.AlteredDataMayCount());
}

// A cluster of one that has just become a candidate.
class SteppedTest : public JudgeTest {
 protected:
  SteppedTest() {
    ReplicaConfig config;
    config.raft.cluster = {1};
    config.raft.id = kNode;
    std::string error;
    StoredState stored;
    stored.image.membership.membership = raft::MembershipOf({kNode});
    replica_ = Replica::Start(config, std::move(stored), Random(1), Instant{}, &error);
    judge_.Configured(kNode, replica_->node());
    replica_->Advance(Instant{} + Seconds(10));
    effects_ = replica_->TakeEffects();
  }

  std::optional<Replica> replica_;
  Effects effects_;
};

TEST_F(SteppedTest, ANodeThatIsWhatItWritesIsFine) {
  ASSERT_TRUE(effects_.write.has_value());
  judge_.Wrote(kNode, *effects_.write);
  EXPECT_EQ(Broken([&] { judge_.Stepped(kNode, *replica_); }), "");
}

TEST_F(SteppedTest, FindsAChangeThatIsNotWritten) {
  EXPECT_EQ(Broken([&] { judge_.Stepped(kNode, *replica_); }), "durability");
}

TEST_F(SteppedTest, FindsAnEntryThatCountsAsDurableAndIsNotOnDisk) {
  // The vote is stored; the no-op of the new leader is only said to be.
  judge_.Wrote(kNode, *effects_.write);
  judge_.StoringLog(kNode, std::vector<raft::Write>{*effects_.write});
  judge_.LogStored(kNode);
  replica_->Persisted(effects_.write->id, Instant{} + Seconds(10));
  effects_ = replica_->TakeEffects();
  ASSERT_TRUE(effects_.write.has_value());
  ASSERT_FALSE(effects_.write->entries.empty());
  judge_.Wrote(kNode, *effects_.write);
  EXPECT_EQ(Broken([&] { judge_.Stepped(kNode, *replica_); }), "");
  replica_->Persisted(effects_.write->id, Instant{} + Seconds(10));
  (void)replica_->TakeEffects();
  EXPECT_EQ(Broken([&] { judge_.Stepped(kNode, *replica_); }), "durability");
}

}  // namespace
}  // namespace lockstep::sim
