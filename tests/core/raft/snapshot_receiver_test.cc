#include "core/raft/snapshot_receiver.h"

#include <gtest/gtest.h>

namespace lockstep::raft {
namespace {

using Action = SnapshotReceiver::Action;

constexpr LogPosition kOld{Index{5}, Term{1}};
constexpr LogPosition kNew{Index{9}, Term{2}};

SnapshotPart Chunk(LogPosition last_included, std::uint64_t offset, std::uint64_t next) {
  return {.last_included = last_included, .offset = offset, .next = next, .data = {}};
}

TEST(SnapshotReceiverTest, StoresChunksInOrderAndThenInstalls) {
  SnapshotReceiver receiver{{}};
  EXPECT_EQ(receiver.Offer(Chunk(kNew, 10, 20), Term{2}), Action::kRespond)
      << "the first is missing";
  EXPECT_EQ(receiver.Offer(Chunk(kNew, 0, 10), Term{2}), Action::kStore);
  EXPECT_EQ(receiver.Offer(Chunk(kNew, 0, 10), Term{2}), Action::kIgnore)
      << "the response follows when the first copy is durable";
  EXPECT_EQ(receiver.Stored().next, 10u);
  EXPECT_EQ(receiver.Offer(Chunk(kNew, 0, 10), Term{2}), Action::kRespond);
  EXPECT_EQ(receiver.NextAfter(kNew), 10u);
  EXPECT_EQ(receiver.Offer(Chunk(kNew, 10, 0), Term{2}), Action::kStore);
  EXPECT_EQ(receiver.installation(), kNew);
  receiver.Installed();
  EXPECT_FALSE(receiver.installing());
  EXPECT_FALSE(receiver.Discard()) << "no chunk remains after the installation";
}

TEST(SnapshotReceiverTest, ResumesAfterARestart) {
  SnapshotReceiver receiver({kNew, 10});
  EXPECT_EQ(receiver.Offer(Chunk(kNew, 10, 20), Term{3}), Action::kStore);
  EXPECT_TRUE(receiver.Discard());
  EXPECT_EQ(receiver.NextAfter(kNew), 0u);
}

TEST(SnapshotReceiverTest, IgnoresALateSnapshotOfTheSameLeaderOnly) {
  SnapshotReceiver receiver{{}};
  ASSERT_EQ(receiver.Offer(Chunk(kNew, 0, 10), Term{2}), Action::kStore);
  EXPECT_EQ(receiver.Offer(Chunk(kOld, 0, 10), Term{2}), Action::kIgnore);
  EXPECT_EQ(receiver.Offer(Chunk(kOld, 0, 10), Term{3}), Action::kStore);
  EXPECT_EQ(receiver.Rejected(), kNew) << "rejections are reported in arrival order";
  EXPECT_EQ(receiver.Rejected(), kOld);
}

TEST(SnapshotReceiverTest, ReportsAGapOnceEarlierChunksAreDurable) {
  SnapshotReceiver receiver{{}};
  ASSERT_EQ(receiver.Offer(Chunk(kNew, 0, 1), Term{2}), Action::kStore);
  ASSERT_EQ(receiver.Offer(Chunk(kNew, 1, 2), Term{2}), Action::kStore);
  for (std::uint64_t chunk = 3; chunk < 10; ++chunk) {
    EXPECT_EQ(receiver.Offer(Chunk(kNew, chunk, chunk + 1), Term{2}), Action::kIgnore);
  }
  receiver.Stored();
  EXPECT_TRUE(receiver.TakeRefused().empty());
  receiver.Stored();
  const std::vector<SnapshotPart> refused = receiver.TakeRefused();
  ASSERT_EQ(refused.size(), 4u);
  EXPECT_EQ(refused.back().offset, 9u);
  EXPECT_TRUE(receiver.TakeRefused().empty());
}

TEST(SnapshotReceiverTest, QueuesAtMostFourChunksForTheDisk) {
  SnapshotReceiver receiver{{}};
  for (std::uint64_t chunk = 0; chunk < 4; ++chunk) {
    EXPECT_EQ(receiver.Offer(Chunk(kNew, chunk, chunk + 1), Term{2}), Action::kStore);
  }
  EXPECT_EQ(receiver.Offer(Chunk(kNew, 4, 5), Term{2}), Action::kIgnore);
  EXPECT_EQ(receiver.storing(), 4u);
}

}  // namespace
}  // namespace lockstep::raft
