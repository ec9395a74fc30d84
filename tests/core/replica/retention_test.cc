// The leader retains log entries for followers: up to a number and a size, those that a live follower lacks, and those
// after a snapshot in flight.

#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <variant>

#include "tests/core/raft/raft_cluster.h"

namespace lockstep::raft {
namespace {

// Node 1 writes values of 100 bytes, with a checkpoint after each.
void WriteValues(RaftCluster& cluster, int values) {
  for (int i = 0; i < values; ++i) {
    ASSERT_TRUE(cluster.Propose(1, std::string(100, 'x')).has_value());
    cluster.Deliver();
    cluster.Checkpoint(1);
  }
}

// Elects node 1. Node 3 then receives heartbeats, but no entries.
void StartWithLaggingFollower(RaftCluster& cluster) {
  cluster.Elect(1);
  cluster.Run(Milliseconds(200));
  cluster.Drop(
      [](const Message& message) { return message.to == NodeId{3} && CarriesEntries(message); });
}

void WithTinyLog(Config& config) {
  config.entries_retained = 0;
  config.snapshot_log_bytes_max = 20;
}

// Elects node 1, which compacts an entry that node 3 lacks.
void StartWithSnapshotNeeded(RaftCluster& cluster) {
  cluster.Elect(1);
  cluster.Isolate(3);
  cluster.Propose(1, "x");
  cluster.Deliver();
  cluster.Checkpoint(1);
  cluster.Heal();
}

TEST(RetentionTest, IsLimitedInBytes) {
  RaftCluster cluster(3, [](Config& config) { config.entries_retained_bytes = 1000; });
  cluster.Elect(1);
  WriteValues(cluster, 50);
  EXPECT_LE(cluster.node(1).log().bytes(), 1000u);
  EXPECT_GT(cluster.node(1).log().bytes(), 800u);
}

TEST(RetentionTest, KeepsEntriesThatALiveFollowerLacks) {
  RaftCluster cluster(3, [](Config& config) { config.entries_retained_bytes = 1000; });
  StartWithLaggingFollower(cluster);
  WriteValues(cluster, 50);
  cluster.Drop(nullptr);
  cluster.Run(Seconds(10));
  EXPECT_EQ(cluster.node(3).log().last(), cluster.node(1).log().last());
  EXPECT_TRUE(cluster.snapshots_wanted(1).empty()) << "entries suffice";
  WriteValues(cluster, 1);
  EXPECT_LE(cluster.node(1).log().bytes(), 1000u);
}

TEST(RetentionTest, KeepsEntriesOnlyUntilASlowFollowerHasSynced) {
  RaftCluster cluster(3, [](Config& config) {
    config.entries_retained = 5;
    config.appends_in_flight_max = 2;
  });
  cluster.Elect(1);
  cluster.Run(Milliseconds(200));
  cluster.PersistAtOnce(3, false);
  WriteValues(cluster, 50);
  cluster.PersistAtOnce(3, true);
  cluster.Persist(3);
  cluster.Run(Seconds(1));
  const Log& log = cluster.node(1).log();
  EXPECT_EQ(cluster.node(3).log().last(), log.last());
  EXPECT_TRUE(cluster.snapshots_wanted(1).empty());
  EXPECT_EQ(log.last_index().value - log.base().index.value, 5U);
}

TEST(RetentionTest, AFollowerWhoseSyncOutlastsTheRetransmissionTimeoutNeedsNoSnapshot) {
  RaftCluster cluster(3, [](Config& config) { config.entries_retained = 5; });
  cluster.Elect(1);
  cluster.Run(Milliseconds(200));
  cluster.PersistAtOnce(3, false);
  WriteValues(cluster, 10);
  cluster.Run(Seconds(3));
  ASSERT_EQ(cluster.node(1).progress(NodeId{3})->state(), Progress::State::kProbe);
  WriteValues(cluster, 50);
  cluster.PersistAtOnce(3, true);
  cluster.Persist(3);
  cluster.Run(Seconds(1));
  EXPECT_EQ(cluster.node(3).log().last(), cluster.node(1).log().last());
  EXPECT_TRUE(cluster.snapshots_wanted(1).empty());
}

TEST(RetentionTest, KeepsNoEntriesBeyondTheLogLimit) {
  RaftCluster cluster(3, [](Config& config) {
    config.entries_retained_bytes = 1000;
    config.snapshot_log_bytes_max = 3000;
  });
  StartWithLaggingFollower(cluster);
  WriteValues(cluster, 200);
  EXPECT_LE(cluster.node(1).log().bytes(), 3100u);
}

// The snapshot has 100 chunks of 5 bytes, and 4 bytes are written per chunk. With a fixed log limit of 20 bytes, the
// transfer would restart indefinitely.
TEST(RetentionTest, ASnapshotUnderSteadyWritesCompletes) {
  constexpr std::uint64_t kChunks = 100;
  RaftCluster cluster(3, WithTinyLog);
  cluster.SplitSnapshots(kChunks);
  StartWithSnapshotNeeded(cluster);
  cluster.Run(Seconds(1));
  std::size_t sent = 0;
  while (!cluster.received_snapshot(3) && sent < 3 * kChunks) {
    ASSERT_GT(cluster.snapshots_wanted(1).size(), sent);
    ++sent;
    cluster.SendSnapshot(1, 3);
    cluster.Deliver();
    cluster.Propose(1, "more");
    cluster.Run(Milliseconds(10));
    cluster.Checkpoint(1);
    ASSERT_LE(cluster.node(1).log().bytes(), 20 + 5 * sent) << "each chunk raises the limit";
  }
  EXPECT_EQ(sent, kChunks);
  ASSERT_TRUE(cluster.received_snapshot(3).has_value());
  cluster.InstallSnapshot(3);
  cluster.Run(Seconds(1));
  EXPECT_EQ(cluster.node(3).log().last(), cluster.node(1).log().last());
  const auto& events = cluster.events(1);
  EXPECT_TRUE(std::none_of(events.begin(), events.end(), [](const Event& event) {
    return event.kind == Event::Kind::kSnapshotReplaced;
  }));
}

TEST(RetentionTest, AFinishedSnapshotRetainsNoEntriesEvenWithADeadMember) {
  RaftCluster cluster(5, [](Config& config) { config.entries_retained = 0; });
  cluster.Elect(1);
  cluster.Isolate(4);
  cluster.Isolate(5);
  cluster.Run(Seconds(3));
  WriteValues(cluster, 2);
  cluster.Heal();
  cluster.Isolate(5);
  cluster.Run(Seconds(1));
  cluster.SendSnapshot(1, 4);
  cluster.Deliver();
  cluster.InstallSnapshot(4);
  cluster.Run(Seconds(1));
  WriteValues(cluster, 5);
  EXPECT_EQ(cluster.node(4).log().last(), cluster.node(1).log().last());
  EXPECT_EQ(cluster.node(1).log().bytes(), 0U);
}

// Otherwise a link that loses chunks would exhaust the leader's memory.
TEST(RetentionTest, ARetransmittedChunkDoesNotRaiseTheLogLimit) {
  RaftCluster cluster(3, WithTinyLog);
  cluster.SplitSnapshots(10);
  StartWithSnapshotNeeded(cluster);
  cluster.Drop(
      [](const Message& message) { return std::holds_alternative<InstallSnapshot>(message.body); });
  for (int sent = 0; sent < 5; ++sent) {
    cluster.Run(Seconds(30));
    cluster.SendSnapshot(1, 3);
    EXPECT_EQ(cluster.node(1).log_bytes_max(), 20u + 5u) << "raised by one chunk";
  }
}

TEST(RetentionTest, ALeaderThatSavesSpaceKeepsEntriesForLiveFollowers) {
  RaftCluster cluster(3);
  StartWithLaggingFollower(cluster);
  const auto save_space = [&cluster] {
    cluster.node(1).CheckpointCovers(cluster.node(1).appliable_index(), /*save_space=*/true);
    cluster.Collect(1);
  };
  for (int i = 0; i < 10; ++i) {
    ASSERT_TRUE(cluster.Propose(1, "value").has_value());
    cluster.Deliver();
    save_space();
  }
  cluster.Drop(nullptr);
  cluster.Run(Seconds(10));
  EXPECT_EQ(cluster.node(3).log().last(), cluster.node(1).log().last());
  EXPECT_TRUE(cluster.snapshots_wanted(1).empty()) << "entries suffice";
  save_space();
  EXPECT_EQ(cluster.node(1).log().bytes(), 0u) << "all followers have caught up";
}

// A follower that receives less than is written can never catch up, so the memory limit prevails.
TEST(RetentionTest, ASnapshotSlowerThanTheWritesStopsRetainingEntries) {
  RaftCluster cluster(3, WithTinyLog);
  cluster.SplitSnapshots(1000);
  StartWithSnapshotNeeded(cluster);
  cluster.Run(Seconds(1));
  for (int i = 0; i < 50; ++i) {
    cluster.SendSnapshot(1, 3);
    cluster.Deliver();
    cluster.Propose(1, "more than it gets");
    cluster.Run(Milliseconds(10));
    cluster.Checkpoint(1);
    ASSERT_LE(cluster.node(1).log().bytes(), 40u);
  }
}

}  // namespace
}  // namespace lockstep::raft
