// The timing of elections: fast failover, early elections after a restart, and slow votes.

#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <variant>

#include "core/replica.h"
#include "tests/core/raft/raft_cluster.h"
#include "tests/core/replica/replicas.h"

namespace lockstep {
namespace {

class FailoverTest : public testing::TestWithParam<std::size_t> {
 protected:
  static void Enable(ReplicaConfig& config) {
    config.raft.fast_failover = true;
    config.raft.early_election = true;
  }
  static void EnableWithLeases(ReplicaConfig& config) {
    Enable(config);
    config.raft.lease_reads = true;
  }

  static void ReportConnectionRefused(Replicas& replicas, std::uint64_t peer) {
    for (std::uint64_t id = 1; id <= GetParam(); ++id) {
      if (id != peer) {
        replicas.replica(id).ConnectionRefused({peer}, replicas.now());
      }
    }
  }

  static Duration TimeToLeaderOtherThan(Replicas& replicas, std::uint64_t other) {
    const Instant begin = replicas.now();
    while (replicas.now() < begin + Seconds(10)) {
      replicas.Run(Milliseconds(10));
      for (std::uint64_t id = 1; id <= GetParam(); ++id) {
        if (id != other && replicas.replica(id).node().role() == Role::kLeader) {
          return replicas.now() - begin;
        }
      }
    }
    return replicas.now() - begin;
  }

  static Duration Failover(void (*adjust)(ReplicaConfig&)) {
    Replicas replicas(GetParam(), adjust);
    const std::uint64_t leader = replicas.Leader();
    replicas.Put(leader, "k", "v");
    replicas.Isolate(leader);
    ReportConnectionRefused(replicas, leader);
    return TimeToLeaderOtherThan(replicas, leader);
  }

  static Duration Restart(void (*adjust)(ReplicaConfig&)) {
    Replicas replicas(GetParam(), adjust);
    replicas.Leader();
    for (std::uint64_t id = 1; id <= GetParam(); ++id) {
      replicas.Restart(id);
    }
    return TimeToLeaderOtherThan(replicas, 0);
  }
};

TEST_P(FailoverTest, ADeadLeaderIsReplacedAfterOneMissedHeartbeat) {
  EXPECT_LE(Failover(&Enable), Milliseconds(200));
}

TEST_P(FailoverTest, ARestartedClusterElectsSoon) {
  EXPECT_LE(Restart(&Enable), Milliseconds(150));
}

TEST_P(FailoverTest, APreVoteWithoutResponsesIsRetriedSoon) {
  raft::RaftCluster cluster(GetParam(), [](raft::Config& config) { config.early_election = true; });
  cluster.Elect(1);
  cluster.Run(Milliseconds(300));
  for (std::uint64_t id = 1; id <= GetParam(); ++id) {
    cluster.Isolate(id);
    cluster.Restart(id);
    cluster.node(id).CampaignEarly();
    cluster.Collect(id);
  }
  cluster.Run(Milliseconds(400));
  cluster.Heal();
  cluster.Run(Milliseconds(400));
  EXPECT_NE(cluster.Leader(), 0U);
}

TEST_P(FailoverTest, AWriteWaitsForTheNextLeader) {
  Replicas replicas(GetParam(), &Enable);
  const std::uint64_t leader = replicas.Leader();
  replicas.Isolate(leader);
  ReportConnectionRefused(replicas, leader);
  const RequestId put = replicas.Forward(leader % GetParam() + 1, PutCommand("k", "v"), Seconds(5));
  replicas.Run(Milliseconds(300));
  EXPECT_NE(replicas.FindReply<kv::CommandResult>(put), nullptr);
}

TEST_P(FailoverTest, WaitsForTheTimeoutIfDisabledOrWithLeaseReads) {
  for (const auto adjust : {&EnableWithLeases, +[](ReplicaConfig&) {}}) {
    EXPECT_GE(Failover(adjust), Seconds(1));
    EXPECT_GE(Restart(adjust), Seconds(1));
  }
}

TEST_P(FailoverTest, FalseSignalsAtAllFollowersDoNotDeposeTheLeader) {
  Replicas replicas(GetParam(), &Enable);
  const std::uint64_t leader = replicas.Leader();
  const Term term = replicas.replica(leader).node().current_term();
  for (int step = 0; step < 1000; ++step) {
    ReportConnectionRefused(replicas, leader);
    replicas.Run(Milliseconds(10));
    for (std::uint64_t id = 1; id <= GetParam(); ++id) {
      ASSERT_EQ(replicas.replica(id).node().leader(), NodeId{leader});
      ASSERT_EQ(replicas.replica(id).node().current_term(), term);
    }
  }
}

TEST_P(FailoverTest, ARestartedFollowerDoesNotDeposeTheLeader) {
  Replicas replicas(GetParam(), &Enable);
  const std::uint64_t leader = replicas.Leader();
  const Term term = replicas.replica(leader).node().current_term();
  for (int step = 0; step < 20; ++step) {
    replicas.Restart(leader % GetParam() + 1);
    replicas.Run(Milliseconds(130));
  }
  EXPECT_EQ(replicas.Leader(), leader);
  EXPECT_EQ(replicas.replica(leader).node().current_term(), term);
}

TEST_P(FailoverTest, AVoterWithAShorterLogDoesNotDelayTheElection) {
  Replicas replicas(GetParam(), &Enable);
  const std::uint64_t leader = replicas.Leader();
  const std::uint64_t first = leader == 1 ? 2 : 1;
  replicas.Isolate(first);
  replicas.Put(leader, "k", "v");
  replicas.Isolate(leader);
  ReportConnectionRefused(replicas, leader);
  EXPECT_LE(TimeToLeaderOtherThan(replicas, leader), Milliseconds(250));
}

INSTANTIATE_TEST_SUITE_P(Members, FailoverTest, testing::Values(3, 5));

// ---- Votes that take longer to persist than the election timeout

TEST(SlowVotesTest, ACandidateWaitsForItsOwnVote) {
  raft::RaftCluster cluster(1);
  cluster.PersistAtOnce(1, false);
  cluster.Campaign(1);
  cluster.Run(Seconds(4));
  cluster.Persist(1);
  EXPECT_EQ(cluster.Leader(), 1U);
  EXPECT_EQ(cluster.node(1).current_term(), Term{1});
}

TEST(SlowVotesTest, VotesCountAfterTheCandidateHasTimedOut) {
  raft::RaftCluster cluster(3);
  for (const std::uint64_t id : {2U, 3U}) {
    cluster.PersistAtOnce(id, false);
  }
  cluster.Campaign(1);
  cluster.Deliver();
  cluster.Run(Seconds(4));
  cluster.Persist(2);
  cluster.Deliver();
  EXPECT_EQ(cluster.Leader(), 1U);
  EXPECT_EQ(cluster.node(1).current_term(), Term{1});
}

}  // namespace
}  // namespace lockstep
