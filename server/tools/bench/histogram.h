// Latencies, each kept with an error below 0.4 %, in the same small space however many there are.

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

  // The smallest number that at least `part` of all are not above: never less than the exact one, and
  // at most 1/256 more. 0 if there are none. REQUIRES: 0 < part <= 1.
  std::uint64_t Quantile(double part) const;

 private:
  std::vector<std::uint64_t> buckets_;  // as many as the largest number took
  std::uint64_t count_ = 0;
  std::uint64_t max_ = 0;
  double sum_ = 0;
};

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_HISTOGRAM_H_
