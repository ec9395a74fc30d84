// A latency histogram of bounded size, with a relative error below 0.4 %.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_HISTOGRAM_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_HISTOGRAM_H_

#include <cstddef>
#include <cstdint>
#include <vector>

namespace lockstep::server::bench {

// Log-linear: the numbers from one power of two to the next fall into 256 buckets of equal width.
class Histogram {
 public:
  void Add(std::uint64_t number);
  void Merge(const Histogram& other);

  std::uint64_t count() const { return count_; }
  std::uint64_t max() const { return max_; }
  double Mean() const;

  // Returns the quantile, rounded up by at most 1/256, or 0 if the histogram is empty. REQUIRES: 0 < fraction <= 1.
  std::uint64_t Quantile(double fraction) const;

 private:
  std::vector<std::uint64_t> buckets_;  // grows with the largest number
  std::uint64_t count_ = 0;
  std::uint64_t max_ = 0;
  double sum_ = 0;
};

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_HISTOGRAM_H_
