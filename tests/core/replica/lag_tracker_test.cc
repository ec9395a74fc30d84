#include "core/replica/lag_tracker.h"

#include <gtest/gtest.h>

#include <cstdint>

namespace lockstep {
namespace {

TEST(LagTest, ASteadyDelayGivesASteadyResultAtAnyRate) {
  for (const std::uint64_t rate : {1U, 100'000U}) {
    for (const std::uint64_t delay : {2U, 10U}) {
      Lag lag;
      Instant now{};
      for (std::uint64_t second = 0; second < 50; ++second, now = now + Seconds(1)) {
        lag.Update(Index{second * rate}, Index{(second + delay) * rate}, now, Seconds(3));
        EXPECT_EQ(lag.IsBehind(now), delay > 3 && second >= 3) << second;
      }
    }
  }
}

TEST(LagTest, IdleTimeDoesNotCount) {
  Lag lag(/*is_behind=*/true);
  lag.Update(Index{4}, Index{5}, Instant(), Seconds(3));
  EXPECT_TRUE(lag.IsBehind(Instant()));
  lag.Update(Index{5}, Index{5}, Instant() + Seconds(9), Seconds(3));
  const Instant later = Instant() + Seconds(100);
  lag.Update(Index{5}, Index{6}, later, Seconds(3));
  EXPECT_FALSE(lag.IsBehind(later));
  EXPECT_TRUE(lag.IsBehind(later + Seconds(3)));
}

}  // namespace
}  // namespace lockstep
