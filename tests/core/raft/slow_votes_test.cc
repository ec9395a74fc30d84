// Elections in which a vote takes longer to store than the election timeout.

#include <gtest/gtest.h>

#include <cstdint>

#include "core/types.h"
#include "tests/core/raft/raft_cluster.h"

namespace lockstep::raft {
namespace {

TEST(SlowVotesTest, ACandidateWaitsForItsOwnVote) {
  RaftCluster cluster(1);
  cluster.PersistAtOnce(1, false);
  cluster.Campaign(1);
  cluster.Run(Seconds(4));
  cluster.Persist(1);
  EXPECT_EQ(cluster.Leader(), 1U);
  EXPECT_EQ(cluster.node(1).current_term(), Term{1});
}

TEST(SlowVotesTest, VotesCountAfterTheCandidateHasTimedOut) {
  RaftCluster cluster(3);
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
}  // namespace lockstep::raft
