// Links with a limited bandwidth.

#include <gtest/gtest.h>

#include <cstdint>
#include <optional>
#include <string>

#include "sim/machine/network.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {
namespace {

constexpr NodeId kLeader{1};
constexpr NodeId kFollower{2};

// Returns an append of `count` entries of `bytes` each, after the index `previous`.
raft::Message Append(std::uint64_t previous, std::uint64_t count, std::uint64_t bytes = 10) {
  raft::AppendEntries append;
  append.previous = {{previous}, Term{1}};
  for (std::uint64_t i = 1; i <= count; ++i) {
    append.entries.push_back({.index = {previous + i},
                              .term = Term{1},
                              .time = {},
                              .kind = raft::EntryKind::kCommand,
                              .payload = Bytes(std::string(bytes, 'x'))});
  }
  return {.cluster = kCluster, .from = kLeader, .to = kFollower, .term = Term{1}, .body = append};
}

class NarrowLinkTest : public testing::Test {
 protected:
  Network Make(std::uint64_t queue_bytes) {
    return Network({.delay_min = Milliseconds(1),
                    .delay_spread = {},
                    .in_order = true,
                    .bytes_per_second = 100'000,
                    .queue_bytes = queue_bytes,
                    .reports_losses = true},
                   2, 1, Random(1), scheduler_, probes_, causes_);
  }

  // Runs all events. Returns the numbers of delivered messages and of loss notifications.
  std::pair<int, int> Run(Network& network) {
    int arrived = 0;
    int losses = 0;
    while (!scheduler_.empty()) {
      const Event event = scheduler_.Pop();
      if (event.kind == EventKind::kLinkReady) {
        losses += network.NoticedLoss(event).has_value() ? 1 : 0;
      } else {
        arrived += network.Take(event).has_value() ? 1 : 0;
      }
    }
    return {arrived, losses};
  }

  Scheduler scheduler_;
  ProbeCounts probes_;
  Causes causes_;
};

TEST_F(NarrowLinkTest, DelayIsProportionalToSize) {
  Network network = Make(1 << 20);
  for (std::uint64_t i = 0; i < 10; ++i) {
    network.Send(kLeader, kFollower, Append(i, 1, 20'000));
  }
  EXPECT_EQ(Run(network), std::pair(10, 0));
  EXPECT_GE(scheduler_.now(), SimTime{} + Seconds(2));
  EXPECT_LT(scheduler_.now(), SimTime{} + Milliseconds(2100));
}

TEST_F(NarrowLinkTest, HeartbeatsDoNotWaitBehindEntries) {
  Network network = Make(1 << 20);
  network.Send(kLeader, kFollower, Append(0, 1, 100'000));
  network.Send(kLeader, kFollower, Append(0, 0));
  const std::optional<raft::Message> first = network.Take(scheduler_.Pop());
  ASSERT_TRUE(first.has_value());
  EXPECT_TRUE(std::get<raft::AppendEntries>(first->body).entries.empty());
  EXPECT_LT(scheduler_.now(), SimTime{} + Milliseconds(10));
}

TEST_F(NarrowLinkTest, FullQueueDropsMessagesAndReportsTheLossOnceDrained) {
  Network network = Make(50'000);
  for (std::uint64_t i = 0; i < 10; ++i) {
    network.Send(kLeader, kFollower, Append(i, 1, 20'000));
  }
  EXPECT_EQ(Run(network), std::pair(2, 1));
  EXPECT_EQ(probes_.Of(Probe::kMessageRefusedByQueue), 8u);
  network.Send(kLeader, kFollower, Append(2, 1, 20'000));
  EXPECT_EQ(Run(network), std::pair(1, 0));
}

TEST_F(NarrowLinkTest, ReportsALossWhenThePartitionHeals) {
  Network network = Make(1 << 20);
  network.Cut(kLeader, kFollower);
  network.Send(kLeader, kFollower, Append(0, 1));
  EXPECT_EQ(Run(network), std::pair(0, 0));
  network.Mend(kLeader, kFollower);
  EXPECT_EQ(Run(network), std::pair(0, 1));
}

TEST_F(NarrowLinkTest, LowestActiveBandwidthLimitApplies) {
  Network network = Make(1 << 20);
  network.Narrow(kLeader, kFollower, 1000);
  network.Narrow(kLeader, kFollower, 50'000);
  network.Widen(kLeader, kFollower, 1000);
  network.Send(kLeader, kFollower, Append(0, 1, 50'000));
  EXPECT_EQ(Run(network), std::pair(1, 0));
  EXPECT_GE(scheduler_.now(), SimTime{} + Seconds(1));
  EXPECT_LT(scheduler_.now(), SimTime{} + Milliseconds(1100));
}

}  // namespace
}  // namespace lockstep::sim
