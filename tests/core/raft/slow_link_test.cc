// A follower behind a slow link receives each missing entry once, at the link's bandwidth, and heartbeats do not queue
// behind the entries.

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <deque>
#include <ostream>
#include <string>
#include <utility>
#include <variant>

#include "core/raft/progress.h"
#include "tests/core/raft/raft_cluster.h"

namespace lockstep::raft {
namespace {

std::uint64_t PayloadBytesOf(const Message& message) {
  std::uint64_t bytes = 0;
  if (const auto* append = std::get_if<AppendEntries>(&message.body)) {
    for (const Entry& entry : append->entries) {
      bytes += entry.payload.size();
    }
  }
  return bytes;
}

// A link between nodes 1 and 3. Every message is delayed, and entries also queue for bandwidth.
class SlowLink {
 public:
  SlowLink(RaftCluster* cluster, std::int64_t bytes_per_second, Duration delay)
      : cluster_(*cluster), bytes_per_second_(bytes_per_second), delay_(delay) {
    cluster_.Drop([this](const Message& message) { return Intercept(message); });
  }

  std::uint64_t sent_bytes() const { return sent_bytes_; }

  void Run(Duration duration) {
    for (const Instant end = cluster_.now() + duration; cluster_.now() < end;) {
      cluster_.Run(Milliseconds(10));
      for (std::deque<Transit>* queue : {&small_, &large_}) {
        while (!queue->empty() && queue->front().arrival <= cluster_.now()) {
          const Message message = std::move(queue->front().message);
          queue->pop_front();
          cluster_.Receive(message);
        }
      }
    }
  }

 private:
  struct Transit {
    Instant arrival;
    Message message;
  };

  bool Intercept(const Message& message) {
    const bool is_on_link = (message.from == NodeId{1} && message.to == NodeId{3}) ||
                            (message.from == NodeId{3} && message.to == NodeId{1});
    if (!is_on_link) {
      return message.from == NodeId{3} || message.to == NodeId{3};
    }
    const std::uint64_t bytes = PayloadBytesOf(message);
    if (bytes == 0) {
      small_.push_back({cluster_.now() + delay_, message});
      return true;
    }
    sent_bytes_ += bytes;
    free_at_ = std::max(free_at_, cluster_.now()) +
               Microseconds(static_cast<std::int64_t>(bytes) * 1'000'000 / bytes_per_second_);
    large_.push_back({free_at_ + delay_, message});
    return true;
  }

  RaftCluster& cluster_;
  const std::int64_t bytes_per_second_;
  const Duration delay_;
  std::deque<Transit> small_;
  std::deque<Transit> large_;
  Instant free_at_;
  std::uint64_t sent_bytes_ = 0;
};

struct SlowLinkCase {
  std::int64_t bytes_per_second;
  Duration delay;  // in each direction
  std::uint64_t missing_bytes;
  std::uint64_t value_bytes;
  std::uint64_t writes_per_second;
  bool is_reelected = false;  // the leader restarts just before the follower returns

  // Otherwise GoogleTest prints the raw bytes, including the uninitialized padding.
  friend std::ostream& operator<<(std::ostream& out, const SlowLinkCase& c) {
    return out << c.missing_bytes << " bytes in values of " << c.value_bytes << " bytes at "
               << c.bytes_per_second << " bytes/s";
  }
};

// The cases cover 20 Mbit/s with a 300 ms round trip, a value that outlasts the retransmission timeout, a fast link,
// and a new leader that has not measured the link.
class SlowLinkTest : public testing::TestWithParam<SlowLinkCase> {};

TEST_P(SlowLinkTest, AFollowerCatchesUpUnderWritesWithFewRetransmissions) {
  const SlowLinkCase& c = GetParam();
  RaftCluster cluster(3);
  cluster.Elect(1);
  cluster.Isolate(3);
  const std::string value(c.value_bytes, 'x');
  std::uint64_t written = 0;
  for (; written < c.missing_bytes; written += c.value_bytes) {
    ASSERT_TRUE(cluster.Propose(1, value).has_value());
    cluster.Deliver();
  }
  cluster.Run(Seconds(3));
  if (c.is_reelected) {
    cluster.Restart(1);
    cluster.Elect(1);
  }
  cluster.Heal();
  SlowLink link(&cluster, c.bytes_per_second, c.delay);
  const auto bandwidth = static_cast<std::uint64_t>(c.bytes_per_second);
  const std::uint64_t spare_bandwidth = bandwidth - c.writes_per_second * c.value_bytes;
  const std::uint64_t seconds = c.missing_bytes / spare_bandwidth * 5 / 4 + 5;
  for (std::uint64_t i = 0; i < seconds * c.writes_per_second; ++i) {
    link.Run(Duration{1'000'000'000 / static_cast<std::int64_t>(c.writes_per_second)});
    written += cluster.Propose(1, value) ? c.value_bytes : 0;
  }
  EXPECT_LT(cluster.node(1).log().last_index().value - cluster.node(3).log().last_index().value,
            3 + c.writes_per_second * 3)
      << "after " << seconds << " s";
  EXPECT_LE(link.sent_bytes(), written * 11 / 10);
  EXPECT_EQ(cluster.Leader(), 1u);
  EXPECT_EQ(cluster.node(1).current_term(), cluster.node(3).current_term());
}

INSTANTIATE_TEST_SUITE_P(
    Links, SlowLinkTest,
    testing::Values(SlowLinkCase{2'500'000, Milliseconds(150), 30'000'000, 100'000, 8},
                    SlowLinkCase{2'000'000, Milliseconds(50), 18'000'000, 900'000, 1},
                    SlowLinkCase{125'000, Milliseconds(20), 1'000'000, 10'000, 2},
                    SlowLinkCase{100'000'000, Milliseconds(1), 200'000'000, 500'000, 20},
                    SlowLinkCase{2'500'000, Milliseconds(150), 30'000'000, 100'000, 8, true}));

// ---- Loss detection

class ProgressTest : public testing::Test {
 protected:
  // A follower that has stored everything up to index 1.
  ProgressTest() : progress_(Index{0}, Instant()) {
    progress_.Sent(Index{1}, 10, Instant());
    progress_.Acknowledged(Index{1}, 1, config_, Instant());
  }
  static Instant At(std::int64_t milliseconds) { return Instant() + Milliseconds(milliseconds); }

  Config config_;
  Progress progress_;
};

TEST_F(ProgressTest, TheLossDeadlineCountsFromTheLastAcknowledgement) {
  progress_.Sent(Index{2}, 0, At(0));
  progress_.Sent(Index{3}, 0, At(0));
  progress_.Acknowledged(Index{2}, 1, config_, At(400));
  EXPECT_EQ(progress_.LossDeadline(config_), At(900));
  progress_.Acknowledged(Index{3}, 1, config_, At(800));
  progress_.Sent(Index{4}, 0, At(5000));
  EXPECT_EQ(progress_.LossDeadline(config_), At(5500)) << "nothing was in flight before";
}

TEST_F(ProgressTest, TheLossDeadlineGrowsWithBytesAndTimeoutsUntilAnAcknowledgement) {
  progress_.Sent(Index{2}, 1'000'000, At(0));
  EXPECT_GT(progress_.LossDeadline(config_), At(1400));
  progress_.TimedOut();
  progress_.Sent(Index{2}, 0, At(8000));
  EXPECT_EQ(progress_.LossDeadline(config_), At(8500)) << "no backoff for a silent follower";
  progress_.Heard(1, At(30'000));
  progress_.TimedOut();
  const std::uint64_t large = config_.window_bytes_min + 1;
  const Duration transfer = progress_.window().MaxTransferTime(large, config_);
  progress_.Sent(Index{2}, large, At(9000));
  EXPECT_EQ(progress_.LossDeadline(config_), At(10'000) + transfer);
  for (int i = 0; i < 5; ++i) {
    progress_.TimedOut();
    progress_.Sent(Index{2}, large, At(20'000));
  }
  EXPECT_EQ(progress_.LossDeadline(config_),
            At(22'000) + progress_.window().MaxTransferTime(large, config_))
      << "the backoff is capped";
  progress_.Acknowledged(Index{2}, 1, config_, At(20'100));
  progress_.Sent(Index{3}, 0, At(20'200));
  EXPECT_EQ(progress_.LossDeadline(config_), At(20'700));
}

TEST(WindowTest, ALowMinimumDoesNotDelayRetransmission) {
  const Config config;
  EXPECT_LE(Window(50).MaxTransferTime(40'000, config), config.election_timeout);
}

TEST_F(ProgressTest, ASnapshotChunksDeadlineGrowsWithItsSize) {
  progress_.NeedsSnapshot(At(0));
  progress_.ReadsPart(0, At(0));
  progress_.PartSent({.last_included = {{9}, {1}}, .data = Bytes(std::string(1'000'000, 'x'))},
                     At(0));
  progress_.Heard(1, At(12'900));
  EXPECT_EQ(progress_.LossDeadline(config_), At(13'000));
  progress_.TimedOut();
  progress_.NeedsSnapshot(At(13'000));
  progress_.ReadsPart(0, At(13'000));
  progress_.PartSent({.last_included = {{9}, {1}}, .data = Bytes("x")}, At(13'000));
  progress_.Heard(1, At(30'000));
  EXPECT_GE(progress_.LossDeadline(config_), At(23'000));
}

TEST_F(ProgressTest, OnlyTheFirstReportedLossIsRetransmittedImmediately) {
  progress_.Sent(Index{2}, 10, At(0));
  progress_.Sent(Index{3}, 10, At(0));
  progress_.LossReported();
  EXPECT_TRUE(progress_.MaySend(config_));
  EXPECT_EQ(progress_.next_index(), Index{2});
  progress_.Sent(Index{2}, 10, At(5));
  progress_.LossReported();
  EXPECT_FALSE(progress_.MaySend(config_));
  EXPECT_EQ(progress_.LossDeadline(config_), At(105)) << "a heartbeat interval later";
}

// The sender's own queue may have dropped the window, and would drop it again.
TEST_F(ProgressTest, LosingAFullWindowHalvesIt) {
  const auto fill = [this](std::uint64_t next, std::int64_t at) {
    int appends = 0;
    for (; progress_.MaySend(config_); ++appends) {
      progress_.Sent(Index{next + static_cast<std::uint64_t>(appends)}, 64 << 10, At(at));
    }
    return appends;
  };
  const int before = fill(2, 0);
  EXPECT_GE(before, 4);
  progress_.LossReported();
  progress_.Sent(Index{2}, 10, At(1));
  progress_.Acknowledged(Index{2}, 1, config_, At(2));
  EXPECT_LE(fill(3, 3), before / 2);
}

// The follower cannot notice the loss, so the leader retransmits when the transport reports it.
TEST(MessagesLostTest, TheLeaderRetransmitsFromTheGap) {
  RaftCluster cluster(3, [](Config& config) { config.retransmit_timeout = Seconds(3600); });
  cluster.Elect(1);
  cluster.Drop([](const Message& message) {
    return message.to == NodeId{3} && PayloadBytesOf(message) > 0;
  });
  cluster.Propose(1, "a");
  cluster.Propose(1, "b");
  cluster.Run(Seconds(1));
  cluster.Drop(nullptr);
  cluster.Run(Seconds(1));
  ASSERT_LT(cluster.node(3).log().last_index(), cluster.node(1).log().last_index());
  cluster.node(1).MessagesLost({3}, cluster.now());
  cluster.Collect(1);
  cluster.Deliver();
  EXPECT_EQ(cluster.node(3).log().last(), cluster.node(1).log().last());
}

}  // namespace
}  // namespace lockstep::raft
