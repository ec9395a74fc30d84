#include "server/tools/bench/histogram.h"

#include <algorithm>
#include <bit>
#include <cmath>

namespace lockstep::server::bench {
namespace {

constexpr int kBits = 8;
constexpr std::uint64_t kPerOctave = std::uint64_t{1} << kBits;

// Returns log2 of the width of the bucket for `number`: the right shift that leaves kBits + 1 bits.
int ShiftOf(std::uint64_t number) {
  return std::max(0, static_cast<int>(std::bit_width(number)) - (kBits + 1));
}

std::size_t BucketOf(std::uint64_t number) {
  const int shift = ShiftOf(number);
  return static_cast<std::uint64_t>(shift) * kPerOctave + (number >> shift);
}

std::uint64_t LargestIn(std::size_t bucket) {
  if (bucket < 2 * kPerOctave) {
    return bucket;
  }
  const std::uint64_t shift = bucket / kPerOctave - 1;
  return ((bucket - shift * kPerOctave + 1) << shift) - 1;
}

}  // namespace

void Histogram::Add(std::uint64_t number) {
  const std::size_t bucket = BucketOf(number);
  if (bucket >= buckets_.size()) {
    buckets_.resize(bucket + 1);
  }
  ++buckets_[bucket];
  ++count_;
  max_ = std::max(max_, number);
  sum_ += static_cast<double>(number);
}

void Histogram::Merge(const Histogram& other) {
  buckets_.resize(std::max(buckets_.size(), other.buckets_.size()));
  for (std::size_t i = 0; i < other.buckets_.size(); ++i) {
    buckets_[i] += other.buckets_[i];
  }
  count_ += other.count_;
  max_ = std::max(max_, other.max_);
  sum_ += other.sum_;
}

double Histogram::Mean() const { return count_ == 0 ? 0 : sum_ / static_cast<double>(count_); }

std::uint64_t Histogram::Quantile(double fraction) const {
  const auto rank = static_cast<std::uint64_t>(std::ceil(fraction * static_cast<double>(count_)));
  std::uint64_t seen = 0;
  for (std::size_t i = 0; i < buckets_.size(); ++i) {
    seen += buckets_[i];
    if (seen >= rank && seen > 0) {
      return std::min(LargestIn(i), max_);
    }
  }
  return max_;
}

}  // namespace lockstep::server::bench
