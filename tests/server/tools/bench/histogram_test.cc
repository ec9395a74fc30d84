#include "server/tools/bench/histogram.h"

#include <gtest/gtest.h>
#include <rapidcheck.h>
#include <rapidcheck/gtest.h>

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <limits>
#include <vector>

namespace lockstep::server::bench {
namespace {

// Generates numbers of every magnitude.
rc::Gen<std::uint64_t> Numbers() {
  return rc::gen::apply([](std::uint64_t number, int shift) { return number >> shift; },
                        rc::gen::arbitrary<std::uint64_t>(), rc::gen::inRange(0, 64));
}

RC_GTEST_PROP(HistogramProperty, QuantilesMatchSortedSamples, ()) {
  std::vector<std::uint64_t> numbers =
      *rc::gen::nonEmpty(rc::gen::container<std::vector<std::uint64_t>>(Numbers()));
  Histogram first;
  Histogram second;
  for (std::size_t i = 0; i < numbers.size(); ++i) {
    (i % 2 == 0 ? first : second).Add(numbers[i]);
  }
  first.Merge(second);
  std::sort(numbers.begin(), numbers.end());
  RC_ASSERT(first.count() == numbers.size());
  RC_ASSERT(first.max() == numbers.back());
  for (const double fraction : {0.001, 0.25, 0.5, 0.9, 0.99, 0.999, 1.0}) {
    const auto rank =
        static_cast<std::size_t>(std::ceil(fraction * static_cast<double>(numbers.size())));
    const std::uint64_t exact = numbers[rank - 1];
    const std::uint64_t estimate = first.Quantile(fraction);
    RC_ASSERT(estimate >= exact);
    RC_ASSERT(estimate - exact <= exact / 256);
  }
}

TEST(HistogramTest, EmptyAndExtreme) {
  Histogram histogram;
  EXPECT_EQ(histogram.Quantile(0.5), 0u);
  EXPECT_EQ(histogram.Mean(), 0);
  histogram.Add(0);
  EXPECT_EQ(histogram.Quantile(1), 0u);
  histogram.Add(std::numeric_limits<std::uint64_t>::max());
  EXPECT_EQ(histogram.Quantile(0.5), 0u);
  EXPECT_EQ(histogram.Quantile(1), std::numeric_limits<std::uint64_t>::max());
}

TEST(HistogramTest, MeanIsExact) {
  Histogram histogram;
  for (const std::uint64_t number : {1'000'001, 2'000'002, 6'000'006}) {
    histogram.Add(number);
  }
  EXPECT_DOUBLE_EQ(histogram.Mean(), 3'000'003);
}

}  // namespace
}  // namespace lockstep::server::bench
