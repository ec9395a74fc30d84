// The window of bytes in flight to a follower grows and shrinks with the link's bandwidth.

#include "core/raft/window.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <deque>
#include <vector>

#include "core/raft/progress.h"

namespace lockstep::raft {
namespace {

// A link that carries one append at a time. The sender keeps the window full.
class SaturatedLink {
 public:
  // Delivers `appends` appends, and returns the latency of the last.
  Duration Carry(int appends, std::int64_t bytes_per_second) {
    Duration latency;
    for (int i = 0; i < appends; ++i) {
      while (window_.CanSend(config_)) {
        const std::uint64_t bytes = window_.AppendBytesMax(config_);
        last_ = last_.Next();
        window_.Sent(last_, bytes, false, now_);
        free_at_ = std::max(free_at_, now_) +
                   Microseconds(static_cast<std::int64_t>(bytes) * 1'000'000 / bytes_per_second);
        arrivals_.push_back(free_at_);
      }
      now_ = arrivals_.front();
      arrivals_.pop_front();
      acknowledged_ = acknowledged_.Next();
      latency = window_.Acknowledged(acknowledged_, config_, now_);
    }
    return latency;
  }
  const Config& config() const { return config_; }
  const Window& window() const { return window_; }

 private:
  const Config config_{};
  Window window_;
  std::deque<Instant> arrivals_;
  Instant now_;
  Instant free_at_;
  Index last_;
  Index acknowledged_;
};

TEST(WindowTest, ShrinksWithTheLink) {
  SaturatedLink link;
  link.Carry(200, 100'000'000);
  const std::uint64_t fast = link.window().bytes_max();
  EXPECT_GT(fast, 8'000'000u) << "the window has grown";
  EXPECT_LT(link.Carry(200, 1'000'000), link.config().election_timeout);
  EXPECT_LT(link.window().bytes_max(), fast / 8);
}

// The late response to the first copy arrives just after the retransmission, so it is no round-trip sample.
TEST(WindowTest, ARetransmissionIsNoRoundTripSample) {
  const Config config;
  const Duration round_trip = config.retransmit_timeout * 4 / 5;
  for (const std::uint64_t bytes : {0, 100}) {
    Instant now;
    Progress follower(Index{5}, now);
    follower.Sent(Index{6}, bytes, now);
    now = follower.LossDeadline(config);
    follower.TimedOut();
    follower.Sent(Index{6}, bytes, now);
    now = now + Milliseconds(1);
    follower.Heard(1, now);
    follower.Acknowledged(Index{6}, 1, config, now);
    follower.Sent(Index{7}, 100, now);
    now = now + round_trip;
    follower.Heard(2, now);
    follower.Acknowledged(Index{7}, 2, config, now);
    follower.Sent(Index{8}, 0, now);
    EXPECT_GE(follower.LossDeadline(config), now + round_trip * 2) << bytes;
  }
}

// Each response arrives after the timeout, so without a measurement every append would be sent twice.
TEST(WindowTest, ARoundTripLongerThanTheTimeoutIsMeasured) {
  const Config config;
  const Duration round_trip = config.retransmit_timeout * 8 / 5;
  Instant now;
  Progress follower(Index{5}, now);
  int retransmissions = 0;
  for (std::uint64_t i = 6; i <= 20; ++i) {
    const Instant acknowledged_at = now + round_trip;
    follower.Sent(Index{i}, 100, now);
    follower.Heard(i, now + Milliseconds(1));
    while (follower.LossDeadline(config) < acknowledged_at) {
      now = follower.LossDeadline(config);
      follower.TimedOut();
      follower.Sent(Index{i}, 100, now);
      ++retransmissions;
    }
    now = acknowledged_at;
    follower.Heard(i, now);
    follower.Acknowledged(Index{i}, i, config, now);
  }
  EXPECT_EQ(retransmissions, 1);
}

TEST(WindowTest, OnlyALargeAppendBacksOffAndTheNextOneIsSmall) {
  const Config config;
  for (const std::uint64_t bytes : {config.window_bytes_min, config.window_bytes_min + 1}) {
    Instant now;
    Progress follower(Index{5}, now);
    std::vector<Duration> waits;
    for (std::uint64_t round = 1; round <= 3; ++round) {
      follower.Sent(Index{6}, bytes, now);
      follower.Heard(round, now + Milliseconds(1));  // a heartbeat's response
      waits.push_back(follower.LossDeadline(config) - now);
      now = now + waits.back();
      follower.TimedOut();
    }
    EXPECT_EQ(waits.back() - waits.front(),
              bytes > config.window_bytes_min ? config.retransmit_timeout * 3 : Duration());
    EXPECT_EQ(follower.AppendBytesMax(config), config.window_bytes_min);
  }
}

TEST(WindowTest, ALeaderPauseIsNoRoundTripSample) {
  const Config config;
  const Instant resumed = Instant() + Seconds(600);
  Progress follower(Index{5}, Instant());
  follower.Sent(Index{6}, 100, Instant());
  follower.Acknowledged(Index{6}, 1, config, resumed);
  follower.Sent(Index{7}, 100, resumed);
  EXPECT_LT(follower.LossDeadline(config), resumed + config.election_timeout * 3);
}

}  // namespace
}  // namespace lockstep::raft
