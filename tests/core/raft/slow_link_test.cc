// A follower behind a link that takes time for bytes: it gets what it lacks once, at the pace of
// the link, and heartbeats do not wait behind it.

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

std::uint64_t BytesOf(const Message& message) {
  std::uint64_t bytes = 0;
  if (const auto* append = std::get_if<AppendEntries>(&message.body)) {
    for (const Entry& entry : append->entries) {
      bytes += entry.payload.size();
    }
  }
  return bytes;
}

// Between servers 1 and 3 of three: what is large waits for its turn, and everything takes the way.
class SlowLink {
 public:
  SlowLink(RaftCluster* cluster, std::int64_t bytes_per_second, Duration delay)
      : cluster_(*cluster), bytes_per_second_(bytes_per_second), delay_(delay) {
    cluster_.Drop([this](const Message& message) { return Takes(message); });
  }

  std::uint64_t carried() const { return carried_; }

  void Run(Duration duration) {
    for (const Instant end = cluster_.now() + duration; cluster_.now() < end;) {
      cluster_.Run(Milliseconds(10));
      for (std::deque<Transit>* way : {&small_, &large_}) {
        while (!way->empty() && way->front().arrival <= cluster_.now()) {
          const Message message = std::move(way->front().message);
          way->pop_front();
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

  bool Takes(const Message& message) {
    const bool here = (message.from == NodeId{1} && message.to == NodeId{3}) ||
                      (message.from == NodeId{3} && message.to == NodeId{1});
    if (!here) {
      return message.from == NodeId{3} || message.to == NodeId{3};
    }
    const std::uint64_t bytes = BytesOf(message);
    if (bytes == 0) {
      small_.push_back({cluster_.now() + delay_, message});
      return true;
    }
    carried_ += bytes;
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
  std::uint64_t carried_ = 0;
};

struct Case {
  std::int64_t bytes_per_second;
  Duration delay;  // in each direction
  std::uint64_t lacks;
  std::uint64_t value_bytes;
  std::uint64_t writes_per_second;
  bool elected_anew = false;  // the leader, when the follower comes back

  // Otherwise GoogleTest prints the raw bytes, including the uninitialized padding.
  friend std::ostream& operator<<(std::ostream& out, const Case& c) {
    return out << c.lacks << " values of " << c.value_bytes << " bytes at " << c.bytes_per_second
               << " bytes/s";
  }
};

// 20 Mbit/s and 300 ms; a value that takes longer than an append has to be answered; a fast link;
// and a leader that knows nothing of the follower.
class SlowLinkTest : public testing::TestWithParam<Case> {};

TEST_P(SlowLinkTest, AFollowerCatchesUpUnderWritesForLittleMoreThanItsData) {
  const Case& c = GetParam();
  RaftCluster cluster(3);
  cluster.Elect(1);
  cluster.Isolate(3);
  const std::string value(c.value_bytes, 'x');
  std::uint64_t written = 0;
  for (; written < c.lacks; written += c.value_bytes) {
    ASSERT_TRUE(cluster.Propose(1, value).has_value());
    cluster.Deliver();
  }
  cluster.Run(Seconds(3));
  if (c.elected_anew) {
    cluster.Restart(1);
    cluster.Elect(1);
  }
  cluster.Heal();
  SlowLink link(&cluster, c.bytes_per_second, c.delay);
  const auto bandwidth = static_cast<std::uint64_t>(c.bytes_per_second);
  const std::uint64_t left = bandwidth - c.writes_per_second * c.value_bytes;
  const std::uint64_t seconds = c.lacks / left * 5 / 4 + 5;
  for (std::uint64_t i = 0; i < seconds * c.writes_per_second; ++i) {
    link.Run(Duration{1'000'000'000 / static_cast<std::int64_t>(c.writes_per_second)});
    written += cluster.Propose(1, value) ? c.value_bytes : 0;
  }
  EXPECT_LT(cluster.node(1).log().last_index().value - cluster.node(3).log().last_index().value,
            3 + c.writes_per_second * 3)
      << "after " << seconds << " s";
  EXPECT_LE(link.carried(), written * 11 / 10);
  EXPECT_EQ(cluster.Leader(), 1u);
  EXPECT_EQ(cluster.node(1).current_term(), cluster.node(3).current_term());
}

INSTANTIATE_TEST_SUITE_P(
    Links, SlowLinkTest,
    testing::Values(Case{2'500'000, Milliseconds(150), 30'000'000, 100'000, 8},
                    Case{2'000'000, Milliseconds(50), 18'000'000, 900'000, 1},
                    Case{125'000, Milliseconds(20), 1'000'000, 10'000, 2},
                    Case{100'000'000, Milliseconds(1), 200'000'000, 500'000, 20},
                    Case{2'500'000, Milliseconds(150), 30'000'000, 100'000, 8, true}));

// ---- What a leader makes of silence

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

TEST_F(ProgressTest, TheTimeToAnswerCountsFromTheLastAcknowledgement) {
  progress_.Sent(Index{2}, 0, At(0));
  progress_.Sent(Index{3}, 0, At(0));
  progress_.Acknowledged(Index{2}, 1, config_, At(400));
  EXPECT_EQ(progress_.LossDeadline(config_), At(900));
  progress_.Acknowledged(Index{3}, 1, config_, At(800));
  progress_.Sent(Index{4}, 0, At(5000));
  EXPECT_EQ(progress_.LossDeadline(config_), At(5500)) << "nothing was under way before";
}

TEST_F(ProgressTest, BytesAndTimeoutsMakeItMorePatientUntilSomethingIsAnswered) {
  progress_.Sent(Index{2}, 1'000'000, At(0));
  EXPECT_GT(progress_.LossDeadline(config_), At(1400));
  progress_.TimedOut();
  progress_.Sent(Index{2}, 0, At(8000));
  EXPECT_EQ(progress_.LossDeadline(config_), At(8500)) << "nothing was heard: it may be away";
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
      << "but not for ever";
  progress_.Acknowledged(Index{2}, 1, config_, At(20'100));
  progress_.Sent(Index{3}, 0, At(20'200));
  EXPECT_EQ(progress_.LossDeadline(config_), At(20'700));
}

TEST(WindowTest, ALowMinimumDoesNotDelayRetransmission) {
  const Config config;
  EXPECT_LE(Window(50).MaxTransferTime(40'000, config), config.election_timeout);
}

TEST_F(ProgressTest, APartOfASnapshotHasTheTimeThatItsBytesNeed) {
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

TEST_F(ProgressTest, WhatIsSaidToBeLostIsSentAgainAtOnceButNotAgainAndAgain) {
  progress_.Sent(Index{2}, 10, At(0));
  progress_.Sent(Index{3}, 10, At(0));
  progress_.ToldLost();
  EXPECT_TRUE(progress_.MaySend(config_));
  EXPECT_EQ(progress_.next_index(), Index{2});
  progress_.Sent(Index{2}, 10, At(5));
  progress_.ToldLost();
  EXPECT_FALSE(progress_.MaySend(config_));
  EXPECT_EQ(progress_.LossDeadline(config_), At(105)) << "a heartbeat interval later";
}

// The sender's own queue may have refused it, and would again.
TEST_F(ProgressTest, AfterAFullWindowWasLostLessIsUnderWay) {
  const auto fill = [this](std::uint64_t next, std::int64_t at) {
    int appends = 0;
    for (; progress_.MaySend(config_); ++appends) {
      progress_.Sent(Index{next + static_cast<std::uint64_t>(appends)}, 64 << 10, At(at));
    }
    return appends;
  };
  const int before = fill(2, 0);
  EXPECT_GE(before, 4);
  progress_.ToldLost();
  progress_.Sent(Index{2}, 10, At(1));
  progress_.Acknowledged(Index{2}, 1, config_, At(2));
  EXPECT_LE(fill(3, 3), before / 2);
}

// Who had something under way hears nothing of it: its leader does not wait for a timeout.
TEST(MessagesLostTest, TheLeaderBeginsAgainWhereTheHoleIs) {
  RaftCluster cluster(3, [](Config& config) { config.retransmit_timeout = Seconds(3600); });
  cluster.Elect(1);
  cluster.Drop(
      [](const Message& message) { return message.to == NodeId{3} && BytesOf(message) > 0; });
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
