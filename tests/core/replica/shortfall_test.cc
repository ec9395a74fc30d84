#include "core/admission/shortfall.h"

#include <gtest/gtest.h>

#include <cstdint>

namespace lockstep {
namespace {

class ShortfallTest : public testing::Test {
 protected:
  static constexpr std::uint64_t kMiB = Budget::kMiB;
  static constexpr MemoryAccount kLists = MemoryAccount::kLargeResponses;

  // The heap has this much more than the ledger explains.
  bool MeasureExtra(std::uint64_t bytes) {
    now_ = now_ + Milliseconds(100);
    return tracker_.Measure(
        [&] { return ledger_.Used() + ledger_.budget().uncounted_heap + bytes; }, now_);
  }

  MemoryLedger ledger_{256 * kMiB, 0};
  ShortfallTracker tracker_{&ledger_};
  Instant now_;
  const std::uint64_t all_ = ledger_.Available(kLists);
};

TEST_F(ShortfallTest, SingleMeasurementsChangeNothing) {
  for (int i = 0; i < 200; ++i) {
    EXPECT_EQ(MeasureExtra(i % 2 == 0 ? 100 * kMiB : 0), i % 2 == 0);
    ASSERT_EQ(ledger_.Available(kLists), all_);
    ASSERT_EQ(ledger_.Attainable(kLists), all_);
  }
}

TEST_F(ShortfallTest, RequestsWaitFirstAndAreRefusedOnlyOnceItHasLasted) {
  MeasureExtra(100 * kMiB);
  const Instant begin = now_;
  while (ledger_.Attainable(kLists) == all_) {
    MeasureExtra(100 * kMiB);
    ASSERT_EQ(ledger_.Available(kLists), all_ - 100 * kMiB);
    ASSERT_LE(now_, begin + ShortfallTracker::kPeriod * 2);
  }
  EXPECT_GE(now_, begin + ShortfallTracker::kPeriod);
  EXPECT_EQ(ledger_.Attainable(kLists), all_ - 100 * kMiB);

  EXPECT_FALSE(MeasureExtra(0));
  EXPECT_EQ(ledger_.Available(kLists), all_);
  EXPECT_EQ(ledger_.Attainable(kLists), all_);
}

TEST_F(ShortfallTest, MemoryThatIsReleasedDuringAMeasurementIsExplained) {
  MemoryHold list(ledger_.meter(kLists), 100 * kMiB);
  const auto measure_and_release = [&list] {
    list.Resize(0);
    return 100 * kMiB;
  };
  EXPECT_FALSE(tracker_.Measure(measure_and_release, now_));
}

TEST_F(ShortfallTest, AccountsKeepTheirMinimums) {
  for (int i = 0; i < 200; ++i) {
    MeasureExtra(1000 * kMiB);
  }
  EXPECT_TRUE(ledger_.IsOverdrawn());
  EXPECT_TRUE(ledger_.is_short());
  EXPECT_EQ(ledger_.Available(kLists), ledger_.Minimum(kLists));
  EXPECT_EQ(ledger_.Attainable(kLists), ledger_.Minimum(kLists));
}

}  // namespace
}  // namespace lockstep
