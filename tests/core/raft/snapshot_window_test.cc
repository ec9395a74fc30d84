#include <gtest/gtest.h>

#include <cstdint>
#include <string>

#include "core/raft/progress.h"
#include "core/raft/window.h"

namespace lockstep::raft {
namespace {

class SnapshotWindowTest : public testing::Test {
 protected:
  using Response = SnapshotWindow::Response;
  static constexpr LogPosition kSnapshot{Index{9}, Term{2}};

  static Instant Ms(std::int64_t ms) { return Instant() + Milliseconds(ms); }
  static SnapshotPart ChunkAt(std::uint64_t offset, std::size_t bytes = 1) {
    return {kSnapshot, offset, offset + 1, Bytes(std::string(bytes, 'x'))};
  }
  static InstallSnapshotReply ResponseTo(std::uint64_t offset, std::uint64_t next) {
    return {.match = {}, .last_included = kSnapshot, .offset = offset, .next = next};
  }

  // Sends chunks from `offset` until the window is full, and returns their number.
  std::uint64_t Fill(std::uint64_t offset, std::int64_t ms, std::size_t bytes = 1) {
    std::uint64_t sent = 0;
    for (; sent < 100 && window_.CanSend(); ++sent) {
      window_.Sent(ChunkAt(offset + sent, bytes), Ms(ms));
    }
    return sent;
  }
  Response Respond(std::uint64_t offset, std::uint64_t next, std::int64_t ms) {
    return window_.Acknowledged(ResponseTo(offset, next), Milliseconds(250), Ms(ms));
  }
  // Sends the first chunk, and acknowledges it after `ms`.
  void Open(std::int64_t ms) {
    ASSERT_EQ(Fill(0, 0), 1u);
    ASSERT_EQ(Respond(0, 1, ms), Response::kStored);
  }

  SnapshotWindow window_;
};

TEST_F(SnapshotWindowTest, OpensToFourChunksOnAFastLink) {
  Open(1);
  EXPECT_EQ(Fill(1, 1), 4u);
  EXPECT_EQ(window_.NextIn(kSnapshot), 5u);
  EXPECT_EQ(window_.NextIn({Index{10}, Term{2}}), std::nullopt);
}

TEST_F(SnapshotWindowTest, StaysAtOneChunkOnASlowLink) {
  Open(126);
  EXPECT_EQ(Fill(1, 126), 1u);
}

TEST_F(SnapshotWindowTest, ShrinksWhenTheLinkSlowsDown) {
  Open(1);
  ASSERT_EQ(Fill(1, 0), 4u);
  ASSERT_EQ(Respond(4, 5, 500), Response::kStored);
  EXPECT_EQ(Fill(5, 500), 2u) << "four chunks took twice the target time";
}

TEST_F(SnapshotWindowTest, LimitsTheBytesInFlight) {
  Open(1);
  EXPECT_EQ(Fill(1, 1, SnapshotWindow::kBytesMax / 2), 2u);
}

TEST_F(SnapshotWindowTest, NothingFollowsTheLastChunk) {
  Open(1);
  window_.Sent({kSnapshot, 1, 0, {}}, Ms(1));
  EXPECT_FALSE(window_.CanSend());
  EXPECT_EQ(Respond(1, 0, 2), Response::kOffsetMismatch) << "the follower has lost the first chunk";
}

TEST_F(SnapshotWindowTest, ResponsesAreCumulative) {
  Open(1);
  Fill(1, 1);
  EXPECT_EQ(Respond(3, 4, 2), Response::kStored);
  EXPECT_EQ(Respond(2, 3, 2), Response::kStale);
  EXPECT_EQ(Respond(4, 2, 2), Response::kOffsetMismatch)
      << "a response to the oldest chunk in flight is never stale";
}

TEST_F(SnapshotWindowTest, AGapResetsTheWindowToOneChunk) {
  Open(1);
  Fill(1, 1);
  EXPECT_EQ(Respond(3, 0, 2), Response::kStale);
  EXPECT_EQ(Respond(3, 2, 2), Response::kOffsetMismatch);
  EXPECT_EQ(Fill(2, 2), 1u);
  EXPECT_EQ(Respond(4, 2, 2), Response::kStale) << "the same gap";
}

TEST_F(SnapshotWindowTest, ANewSnapshotReplacesTheChunksInFlight) {
  Open(1);
  window_.Sent(ChunkAt(1), Ms(1));
  window_.Sent({{Index{20}, Term{2}}, 0, 1, {}}, Ms(1));
  EXPECT_EQ(window_.chunks().size(), 1u);
  EXPECT_FALSE(window_.CanSend());
  EXPECT_EQ(Respond(0, 1, 2), Response::kStale);
}

TEST_F(SnapshotWindowTest, LaterChunksDoNotPostponeTheLossDeadline) {
  const Config config;
  Progress progress(Index{9}, Ms(0));
  const auto send = [&](std::uint64_t offset, std::int64_t ms) {
    progress.ReadsPart(offset, Ms(ms));
    progress.PartSent(ChunkAt(offset, 0), Ms(ms));
  };
  progress.NeedsSnapshot(Ms(0));
  send(0, 0);
  progress.PartAnswered(ResponseTo(0, 1), config, Ms(1));
  send(1, 10);
  send(2, 20);
  progress.ReadsPart(3, Ms(30));
  progress.Heard(1, Ms(4900));
  EXPECT_EQ(progress.LossDeadline(config), Ms(10) + config.snapshot_timeout);
  progress.LossReported();
  progress.PartSent(ChunkAt(3, 0), Ms(40));
  progress.PartAnswered(ResponseTo(1, 2), config, Ms(50));
  EXPECT_FALSE(progress.may_read_part()) << "it would follow a gap";
  EXPECT_EQ(progress.LossDeadline(config), Ms(50) + config.heartbeat_interval);
}

}  // namespace
}  // namespace lockstep::raft
