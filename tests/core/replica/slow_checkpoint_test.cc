// A leader whose checkpoint does not complete, and writes that arrive through a follower.

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <variant>
#include <vector>

#include "core/admission/write_pacer.h"
#include "tests/core/replica/replicas.h"

namespace lockstep {
namespace {

class SlowCheckpointTest : public testing::Test {
 protected:
  SlowCheckpointTest() {
    cluster_.StallCheckpoints(leader_);
    cluster_.Put(leader_, "a", "starts a checkpoint");
    cluster_.Put(leader_, "b", std::string(600, 'v'));
  }

  RequestId Forward(decltype(Request::body) body) {
    const RequestId id = cluster_.Forward(follower_, std::move(body), Seconds(60));
    cluster_.Run(Milliseconds(200));
    return id;
  }

  RequestId ForwardPut() { return Forward(PutCommand("c", std::string(400, 'v'))); }

  bool HasSucceeded(RequestId id) { return cluster_.FindReply<kv::CommandResult>(id) != nullptr; }

  bool Leads(std::uint64_t id) { return cluster_.replica(id).node().role() == Role::kLeader; }

  Replicas cluster_{3, [](ReplicaConfig& config) {
                      config.raft.uncommitted_bytes_max = 1000;
                      config.checkpoint_entries = 1;
                      config.backlog_bytes_max = 500;
                    }};
  const std::uint64_t leader_ = cluster_.Leader();
  const std::uint64_t follower_ = leader_ % 3 + 1;
};

TEST_F(SlowCheckpointTest, AForwardedWriteWaitsUntilTheCheckpointCompletes) {
  const RequestId put = ForwardPut();
  EXPECT_FALSE(cluster_.HasReply(put));
  cluster_.FinishCheckpoints(leader_);
  cluster_.Run(Milliseconds(200));
  EXPECT_TRUE(HasSucceeded(put));
  EXPECT_TRUE(Leads(leader_));
}

TEST_F(SlowCheckpointTest, AFollowerAcknowledgesNothingBeyondTwiceTheBacklog) {
  cluster_.FinishCheckpoints(leader_);
  cluster_.Run(Milliseconds(200));
  cluster_.StallCheckpoints(follower_);
  const auto applied = [this](std::uint64_t id) {
    return cluster_.replica(id).machine().applied_index().value;
  };
  const std::uint64_t before = applied(follower_);
  for (int i = 0; i < 20; ++i) {
    cluster_.Put(leader_, "c", std::string(400, 'v'));
  }
  cluster_.Run(Seconds(6));
  EXPECT_LE(applied(follower_), before + 6);
  EXPECT_EQ(std::get<Refusal>(cluster_.Call(follower_, Read{.keys = {"c"}})).reason,
            Reason::kDiskStalled);
  const auto status = [this] { return cluster_.StatusOf(follower_); };
  EXPECT_TRUE(status().is_disk_stalled && status().is_checkpoint_stalled);
  EXPECT_TRUE(cluster_.replica(follower_).GetStatus(Instant()).is_checkpoint_stalled)
      << "after the clock has stepped back";
  cluster_.FinishCheckpoints(follower_);
  cluster_.Run(Seconds(2));
  EXPECT_FALSE(status().is_disk_stalled || status().is_checkpoint_stalled);
  EXPECT_EQ(applied(follower_), applied(leader_));
}

TEST_F(SlowCheckpointTest, LeasesAndReadsDoNotWait) {
  ForwardPut();
  EXPECT_TRUE(HasSucceeded(Forward(kv::RenewLease{{7}})));
  EXPECT_TRUE(std::holds_alternative<ReadResult>(cluster_.Call(follower_, Read{.keys = {"b"}})));
}

TEST_F(SlowCheckpointTest, LeasesThatWaitedForACommitDoNotWaitForTheCheckpoint) {
  for (const std::uint64_t receiver : {leader_, follower_}) {
    for (int i = 0; i < 600; ++i) {
      cluster_.Submit(leader_, kv::GrantLease{{}, Seconds(60)});
    }
    ASSERT_GT(cluster_.replica(leader_).GetSizes().held_commands, 0U);
    const RequestId last = cluster_.Forward(receiver, kv::GrantLease{{}, Seconds(60)}, Seconds(60));
    cluster_.Run(Milliseconds(200));
    EXPECT_TRUE(HasSucceeded(last));
  }
}

TEST_F(SlowCheckpointTest, TheOldestWriteIsRefusedBeyondTheLimit) {
  const std::vector<RequestId> puts = {ForwardPut(), ForwardPut(), ForwardPut()};
  EXPECT_EQ(cluster_.RefusalOf(puts[0]), Reason::kOverloaded);
  cluster_.FinishCheckpoints(leader_);
  cluster_.Run(Milliseconds(200));
  EXPECT_TRUE(HasSucceeded(puts[1]));
  EXPECT_TRUE(HasSucceeded(puts[2]));
}

TEST_F(SlowCheckpointTest, AfterTheTimeoutAnotherLeaderCommitsTheWriteOnce) {
  const Revision before = cluster_.replica(leader_).machine().revision();
  const RequestId put = ForwardPut();
  cluster_.Run(Seconds(4));
  EXPECT_TRUE(Leads(leader_));
  cluster_.Run(Seconds(2));
  EXPECT_FALSE(Leads(leader_));
  EXPECT_TRUE(HasSucceeded(put));
  cluster_.FinishCheckpoints(leader_);
  cluster_.Run(Seconds(1));
  EXPECT_EQ(cluster_.replica(follower_).machine().revision(), before.Next());
}

TEST_F(SlowCheckpointTest, ALeaderThatDemotesItselfRefusesTheWriteImmediately) {
  const RequestId put = ForwardPut();
  cluster_.Submit(
      leader_, raft::MembershipChange{
                   .add = {}, .standings = {{{leader_}, raft::Standing::kLearner}}, .updates = {}});
  while (Leads(leader_)) {
    ASSERT_TRUE(cluster_.DeliverNext());
  }
  EXPECT_EQ(cluster_.replica(leader_).GetSizes().held_forwards, 0U);
  cluster_.Run(Seconds(1));
  EXPECT_TRUE(HasSucceeded(put));
}

class WritePacingTest : public testing::Test {
 protected:
  // Node `slow` takes 400 ms for a checkpoint, and gets more bytes than that one had during the next. A write to
  // `receiver` must then wait, but not for the end of the checkpoint.
  void ExpectPaced(std::uint64_t slow, std::uint64_t receiver) {
    cluster_.StallCheckpoints(slow);
    cluster_.Put(leader_, "a", std::string(4000, 'v'));
    cluster_.Run(Milliseconds(400));
    cluster_.FinishCheckpoints(slow);
    cluster_.StallCheckpoints(slow);
    cluster_.Put(leader_, "b", "starts a checkpoint");
    cluster_.Put(leader_, "c", std::string(6000, 'v'));
    cluster_.Run(Milliseconds(110));
    const RequestId put = cluster_.Forward(receiver, PutCommand("d", "v"), Seconds(60));
    cluster_.Run(Milliseconds(100));
    EXPECT_FALSE(cluster_.HasReply(put));
    cluster_.Run(Milliseconds(700));
    EXPECT_NE(cluster_.FindReply<kv::CommandResult>(put), nullptr);
  }

  Replicas cluster_{2, [](ReplicaConfig& config) {
                      config.checkpoint_entries = 1;
                      config.backlog_bytes_max = 16'000;
                    }};
  const std::uint64_t leader_ = cluster_.Leader();
  const std::uint64_t follower_ = 3 - leader_;
};

TEST_F(WritePacingTest, ALeaderPacesItsOwnWrites) { ExpectPaced(leader_, leader_); }
TEST_F(WritePacingTest, ALeaderPacesForwardedWrites) { ExpectPaced(leader_, follower_); }
TEST_F(WritePacingTest, AFollowerPacesItsAcknowledgements) { ExpectPaced(follower_, leader_); }

TEST(WritePacerTest, AdmitsABurstAndEndsAtTheTimeout) {
  WritePacer pacer(16'000, Seconds(2));
  const Instant now = Instant() + Seconds(1);
  pacer.CheckpointBegan(4000, Instant());
  EXPECT_EQ(pacer.AdmitsAt(15'000), Instant()) << "the speed is unknown";
  pacer.CheckpointStored(now);
  pacer.CheckpointBegan(4000, now);
  EXPECT_EQ(pacer.AdmitsAt(1000), Instant());
  EXPECT_EQ(pacer.AdmitsAt(15'000), now + Seconds(2));
}

}  // namespace
}  // namespace lockstep
