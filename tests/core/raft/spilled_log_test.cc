// A leader keeps on disk the entries that its followers need, and serves them from there.

#include "core/raft/spilled_log.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <vector>

#include "tests/core/raft/raft_cluster.h"

namespace lockstep::raft {
namespace {

class SpilledLogTest : public testing::Test {
 protected:
  SpilledLogTest() {
    cluster_.Elect(1);
    cluster_.Run(Milliseconds(200));
  }

  // The leader's memory keeps none of these entries.
  void Write(int entries, std::uint64_t leader = 1) {
    for (int i = 0; i < entries; ++i) {
      ASSERT_TRUE(cluster_.Propose(leader, std::string(100, 'x')).has_value());
      cluster_.Deliver();
      cluster_.Checkpoint(leader);
      ASSERT_EQ(cluster_.node(leader).log().bytes(), 0U);
    }
  }
  void WriteWithoutNode3(int entries) {
    cluster_.Isolate(3);
    cluster_.Run(Seconds(3));
    Write(entries);
  }
  void Heal() {
    cluster_.Heal();
    cluster_.Run(Seconds(2));
  }
  void ExpectCaughtUp(std::uint64_t follower, std::uint64_t leader = 1) {
    EXPECT_EQ(cluster_.node(follower).log().last(), cluster_.node(leader).log().last());
    EXPECT_TRUE(cluster_.spilled(leader).empty());
  }

  RaftCluster cluster_{3, [](Config& config) {
                         config.entries_retained = 0;
                         config.snapshot_log_bytes_max = config.snapshot_log_growth_max = 0;
                         config.spills_log = true;
                         config.spill_bytes_max = 3000;
                       }};
};

TEST_F(SpilledLogTest, AHealthyClusterSpillsNothing) {
  Write(5);
  ExpectCaughtUp(3);
}

TEST_F(SpilledLogTest, AnAbsentFollowerNeedsNoSnapshot) {
  WriteWithoutNode3(15);
  Heal();
  EXPECT_TRUE(cluster_.snapshots_wanted(1).empty());
  ExpectCaughtUp(3);
}

TEST_F(SpilledLogTest, AFormerLeaderWithAConflictingEntryNeedsNoSnapshot) {
  cluster_.Isolate(1);
  ASSERT_TRUE(cluster_.Propose(1, "lost").has_value());
  cluster_.Run(Seconds(8));
  const std::uint64_t leader = cluster_.Leader();
  ASSERT_GT(leader, 1U);
  Write(10, leader);
  Heal();
  EXPECT_TRUE(cluster_.snapshots_wanted(leader).empty());
  ExpectCaughtUp(1, leader);
}

TEST_F(SpilledLogTest, TheLimitGrowsWithTheData) {
  cluster_.node(1).SetSpillSpace(1 << 20, 10'000);
  WriteWithoutNode3(60);
  EXPECT_FALSE(cluster_.spilled(1).empty());
  Write(60);
  EXPECT_TRUE(cluster_.spilled(1).empty());
}

TEST_F(SpilledLogTest, TheDiskLimitsWhatIsSpilled) {
  cluster_.node(1).SetSpillSpace(1000, 0);
  WriteWithoutNode3(15);
  EXPECT_TRUE(cluster_.spilled(1).empty());
}

TEST_F(SpilledLogTest, ALostChunkIsReplacedByASnapshot) {
  WriteWithoutNode3(15);
  std::next(cluster_.spilled(1).begin(), 7)->second.clear();
  Heal();
  cluster_.SendSnapshot(1, 3);
  cluster_.Deliver();
  cluster_.InstallSnapshot(3);
  cluster_.Run(Seconds(1));
  ExpectCaughtUp(3);
}

TEST_F(SpilledLogTest, ATransferNeverStartsOver) {
  constexpr std::size_t kChunks = 20;
  cluster_.SplitSnapshots(kChunks);
  WriteWithoutNode3(40);
  Heal();
  for (std::size_t sent = 0; sent < kChunks; ++sent) {
    cluster_.SendSnapshot(1, 3);
    cluster_.Run(Milliseconds(10));
    Write(10);
  }
  ASSERT_TRUE(cluster_.received_snapshot(3).has_value());
  cluster_.InstallSnapshot(3);
  cluster_.Run(Seconds(1));
  EXPECT_EQ(cluster_.snapshots_wanted(1).size(), kChunks);
  ExpectCaughtUp(3);
}

TEST_F(SpilledLogTest, ALeaderThatStepsDownDropsItsChunks) {
  WriteWithoutNode3(5);
  ASSERT_FALSE(cluster_.spilled(1).empty());
  cluster_.Isolate(1);
  cluster_.Run(Seconds(3));
  EXPECT_TRUE(cluster_.spilled(1).empty());
}

TEST(SpilledChunksTest, ASmallLimitForAppendsDoesNotMultiplyTheJobs) {
  RaftCluster cluster(3, [](Config& config) {
    config.entries_retained = 0;
    config.snapshot_log_bytes_max = config.snapshot_log_growth_max = 0;
    config.spills_log = true;
    config.spill_bytes_max = 1 << 20;
    config.append_bytes_max = 1;
  });
  cluster.Elect(1);
  cluster.Run(Milliseconds(200));
  cluster.Checkpoint(1);
  cluster.Isolate(3);
  cluster.Run(Seconds(3));
  for (int i = 0; i < 50; ++i) {
    ASSERT_TRUE(cluster.Propose(1, "entry").has_value());
    cluster.Deliver();
  }
  cluster.Checkpoint(1);
  EXPECT_EQ(cluster.spilled(1).size(), 1U);
}

TEST(SpilledChunksTest, AChunkThatAFollowerNeedsNextIsNotReadBack) {
  Log log;
  for (Index index{1}; index <= Index{10}; index = index.Next()) {
    log.Append({index, Term{1}, {}, EntryKind::kCommand, Bytes::Copy("entry")});
  }
  SpilledLog spilled;
  std::vector<SpillJob> jobs;
  spilled.Append(log, Index(), Index{10}, /*chunk_bytes=*/1, jobs);
  jobs.clear();
  spilled.ReadAhead(std::vector{Index{2}}, jobs);
  EXPECT_TRUE(jobs.empty());
  ASSERT_NE(spilled.FindAfter(Index{2}), nullptr);
  EXPECT_EQ(spilled.FindAfter(Index{2})->At(Index{3}), log.At(Index{3}));
  EXPECT_EQ(spilled.FindAfter(Index{9}), nullptr);
  spilled.ReadAhead({}, jobs);
  EXPECT_FALSE(spilled.is_being_read());
}

}  // namespace
}  // namespace lockstep::raft
