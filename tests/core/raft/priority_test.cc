// Leader priorities are advisory: a preferred voter that cannot lead must not block the others. The tests measure the
// total share of time without commits, not the longest outage.

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <variant>
#include <vector>

#include "tests/core/raft/raft_cluster.h"

namespace lockstep::raft {
namespace {

// Runs `steps` steps of 100 ms with a proposal to every leader, and returns how many per 1000 commit nothing. Calls
// `step` with the step's number before each.
int IdlePerMille(RaftCluster& cluster, std::uint64_t size, int steps,
                 const std::function<void(int)>& step) {
  int idle = 0;
  Index committed;
  for (int i = 0; i < steps; ++i) {
    step(i);
    for (std::uint64_t id = 1; id <= size; ++id) {
      if (cluster.node(id).role() == Role::kLeader) {
        cluster.Propose(id, "x");
      }
    }
    cluster.Run(Milliseconds(100));
    Index now;
    for (std::uint64_t id = 1; id <= size; ++id) {
      now = std::max(now, cluster.node(id).commit_index());
    }
    idle += now > committed ? 0 : 1;
    committed = std::max(committed, now);
  }
  return idle * 1000 / steps;
}

// Elects node 1, raises the priority of node 2, and leaves time for a transfer.
void PreferNode2(RaftCluster& cluster, std::uint32_t priority) {
  cluster.Elect(1);
  cluster.Run(Milliseconds(300));
  ASSERT_EQ(cluster.Change(1, {.updates = {{.id = {2}, .priority = priority}}}), "");
  cluster.Run(Seconds(5));
}

TEST(PriorityTest, AStablePreferredVoterBecomesLeader) {
  RaftCluster cluster(3);
  PreferNode2(cluster, /*priority=*/5);
  EXPECT_EQ(cluster.Leader(), 2u);
}

TEST(PriorityTest, AFailedLeaderPreferredAfterItsElectionBacksOff) {
  RaftCluster cluster(3);
  cluster.Elect(2);
  cluster.Run(Milliseconds(300));
  ASSERT_EQ(cluster.Change(2, {.updates = {{.id = {2}, .priority = 1}}}), "");
  cluster.Run(Seconds(1));
  cluster.Isolate(2);
  cluster.Run(Seconds(5));
  cluster.Heal();
  const std::uint64_t leader = cluster.Leader();
  ASSERT_NE(leader, 2u);
  cluster.Run(Seconds(30));
  EXPECT_EQ(cluster.Leader(), leader);
}

// The preferred voter reaches the leader, but no quorum.
TEST(PriorityTest, NoTransferToAVoterThatCannotWin) {
  RaftCluster cluster(5);
  cluster.Elect(2);
  cluster.Run(Seconds(1));
  const auto linked = [](std::uint64_t a, std::uint64_t b) {
    return (a <= 3 && b <= 3) || (a == 5 && b == 2) || (a == 2 && b == 5);
  };
  cluster.Drop([&](const Message& m) { return !linked(m.from.value, m.to.value); });
  ASSERT_EQ(cluster.Change(2, {.updates = {{.id = {5}, .priority = 1}}}), "");
  const Term term = cluster.node(2).current_term();
  EXPECT_LE(IdlePerMille(cluster, 5, 6000, [](int) {}), 10);
  EXPECT_EQ(cluster.node(2).current_term(), term) << "a healthy leader stays";
  cluster.Drop(nullptr);
  cluster.Run(Seconds(60));
  EXPECT_EQ(cluster.Leader(), 5u) << "by now it would win";
}

int TransfersBegunBy(RaftCluster& cluster, std::uint64_t id) {
  const std::vector<Event>& events = cluster.events(id);
  return static_cast<int>(std::count_if(events.begin(), events.end(), [](const Event& event) {
    return event.kind == Event::Kind::kTransferBegan;
  }));
}

TEST(PriorityTest, AFailedTransferIsRetriedOnceInTenElectionTimeouts) {
  RaftCluster cluster(3);
  cluster.Elect(1);
  cluster.Run(Milliseconds(300));
  cluster.Drop([](const Message& m) { return std::holds_alternative<TimeoutNow>(m.body); });
  ASSERT_EQ(cluster.Change(1, {.updates = {{.id = {2}, .priority = 1}}}), "");
  cluster.Run(Seconds(25));
  EXPECT_GE(TransfersBegunBy(cluster, 1), 1);
  EXPECT_LE(TransfersBegunBy(cluster, 1), 3);
}

TEST(PriorityTest, NoTransferToAVoterThatLacksCommittedEntries) {
  RaftCluster cluster(3);
  cluster.Elect(1);
  cluster.Run(Seconds(3));
  cluster.PersistAtOnce(2, false);
  cluster.Propose(1, "x");
  cluster.Deliver();
  cluster.node(1).SetShortage(Shortage::kDisk, cluster.now());
  cluster.Run(Milliseconds(500));
  EXPECT_EQ(cluster.Leader(), 3u);
}

TEST(PriorityTest, ALeaderThatIsShortOfSpaceSkipsVotersThatAreToo) {
  RaftCluster cluster(5);
  cluster.Elect(1);
  cluster.node(2).SetShortage(Shortage::kDisk, cluster.now());
  cluster.Run(Milliseconds(300));
  cluster.node(1).SetShortage(Shortage::kDisk, cluster.now());
  cluster.Run(Seconds(15));
  EXPECT_GE(cluster.Leader(), 3u);
  EXPECT_EQ(TransfersBegunBy(cluster, 2), 0);
}

// The preferred voter's disk stalls for 8 s in every period. The parameter is the period in seconds.
class StallingDiskTest : public testing::TestWithParam<int> {};

TEST_P(StallingDiskTest, APreferredVoterWithRepeatedStallsBacksOff) {
  RaftCluster cluster(3);
  PreferNode2(cluster, /*priority=*/1);
  ASSERT_EQ(cluster.Leader(), 2u);
  const int period = GetParam() * 10;
  const int idle = IdlePerMille(cluster, 3, 6000, [&](int step) {
    if (step % period == 0) {
      cluster.PersistAtOnce(2, false);
    } else if (step % period == 80) {
      cluster.PersistAtOnce(2, true);
      cluster.Persist(2);
    }
  });
  EXPECT_LE(idle, 25) << "of 1000";
}

INSTANTIATE_TEST_SUITE_P(Periods, StallingDiskTest, testing::Values(14, 68, 100));

// The preferred voter crashes soon after each transfer. Only the other members can remember that.
TEST(PriorityTest, APreferredVoterInACrashLoopBacksOff) {
  RaftCluster cluster(3);
  PreferNode2(cluster, /*priority=*/1);
  ASSERT_EQ(cluster.Leader(), 2u);
  const int idle = IdlePerMille(cluster, 3, 6000, [&](int step) {
    if (step % 200 == 199) {
      cluster.Restart(2);
    }
  });
  EXPECT_LE(idle, 25) << "of 1000";
}

}  // namespace
}  // namespace lockstep::raft
