#include "server/tools/bench/etcd_benchmark.h"

#include <gtest/gtest.h>

#include <map>
#include <string>

namespace lockstep::server::bench {
namespace {

TEST(EtcdBenchmarkTest, ReadsTheSummaryAndErrors) {
  const absl::StatusOr<LoadResult> result = ParseEtcdBenchmark(
      "5003 / 5003 [-----] 100.00% 2000 p/s\n\nSummary:\n  Total:\t2.5 secs.\n  Slowest:\t0.1 "
      "secs.\n"
      "  Requests/sec:\t2000\n\nResponse time histogram:\n  0.0010 [1]\t|\n\n"
      "Error distribution:\n  [3]\tetcdserver: too many requests\n");
  ASSERT_TRUE(result.ok()) << result.status();
  EXPECT_EQ(result->operations, 5000u);
  EXPECT_EQ(result->seconds, 2.5);
  const std::map<std::string, std::uint64_t> errors = {{"etcdserver: too many requests", 3}};
  EXPECT_EQ(result->errors, errors);
}

TEST(EtcdBenchmarkTest, ReportsTheLastLineWithoutASummary) {
  EXPECT_EQ(ParseEtcdBenchmark("Usage:\nunknown flag: --x\n\n").status().message(),
            "etcd's benchmark printed no summary: unknown flag: --x");
}

}  // namespace
}  // namespace lockstep::server::bench
