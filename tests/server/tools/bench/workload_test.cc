#include "server/tools/bench/workload.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <set>
#include <string>
#include <vector>

namespace lockstep::server::bench {
namespace {

const Mix kPuts{{{Operation::kPut, 100}}};

TEST(WorkloadTest, SequentialCoversAllKeys) {
  Workload workload({.keys = 300, .key_size = 12, .distribution = Distribution::kSequential}, kPuts,
                    1);
  std::set<std::string> keys;
  std::set<std::string> values;
  Request request;
  for (int i = 0; i < 600; ++i) {
    workload.Next(&request);
    EXPECT_EQ(request.key.size(), 12u);
    EXPECT_EQ(request.value.size(), 256u);
    keys.insert(request.key);
    values.insert(request.value);
  }
  EXPECT_EQ(keys.size(), 300u);
  EXPECT_EQ(values.size(), 600u) << "a value must change with each put";
}

TEST(WorkloadTest, RoundRobinVisitsEachKeyOnceAndNoNeighborsInSuccession) {
  for (const std::uint64_t keys : {100, 1000, 1024, 2310}) {
    Workload workload({.keys = keys, .distribution = Distribution::kRoundRobin}, kPuts, 1);
    std::set<std::uint64_t> visited;
    Request request;
    for (std::uint64_t i = 0; i < keys; ++i) {
      const std::uint64_t last = request.key_number;
      workload.Next(&request);
      visited.insert(request.key_number);
      ASSERT_GT(std::max(last, request.key_number) - std::min(last, request.key_number), keys / 4);
    }
    EXPECT_EQ(visited.size(), keys);
  }
}

TEST(WorkloadTest, NodeLeaseKeysSortByNumber) {
  const KeySpace space{.objects = Objects::kNodeLeases};
  EXPECT_EQ(space.Key(1'000'000),
            "/loadtest/leases/kube-node-lease/ip-010-015-066-064.us-west-2.compute.internal");
  for (std::uint64_t number = 1; number <= 100'000'000; number *= 2) {
    EXPECT_LT(space.Key(number - 1), space.Key(number));
  }
}

TEST(WorkloadTest, HeartbeatChangesOnlyTheTimestampsOfALease) {
  Workload workload({.keys = 1, .objects = Objects::kNodeLeases}, Mix::Of(Preset::kHeartbeats), 1);
  Request first;
  Request second;
  workload.Next(&first);
  workload.Next(&second);
  EXPECT_EQ(first.operation, Operation::kTxn);
  EXPECT_NE(first.value.find(first.key.substr(first.key.rfind('/') + 1)), std::string::npos);
  ASSERT_EQ(first.value.size(), second.value.size());
  int changed = 0;
  for (std::size_t i = 0; i < first.value.size(); ++i) {
    changed += first.value[i] != second.value[i] ? 1 : 0;
  }
  EXPECT_GT(changed, 0);
  EXPECT_LE(changed, 14);
}

TEST(WorkloadTest, DistributionsUseOnlyFilledKeys) {
  const KeySpace space{.keys = 1000, .distribution = Distribution::kSequential};
  std::set<std::string> filled;
  Workload fill(space, kPuts, 1);
  Request request;
  for (std::uint64_t i = 0; i < space.keys; ++i) {
    fill.Next(&request);
    filled.insert(request.key);
  }
  for (const Distribution distribution : {Distribution::kUniform, Distribution::kZipf}) {
    KeySpace other = space;
    other.distribution = distribution;
    Workload workload(other, Mix{{{Operation::kGet, 100}}}, 2);
    for (int i = 0; i < 5000; ++i) {
      workload.Next(&request);
      ASSERT_TRUE(filled.contains(request.key)) << request.key;
    }
  }
}

TEST(WorkloadTest, EqualSeedsGiveEqualRequests) {
  const Mix mix{{{Operation::kGet, 70}, {Operation::kPut, 30}}};
  Workload one({}, mix, 5);
  Workload same({}, mix, 5);
  Workload other({}, mix, 6);
  Request a;
  Request b;
  Request c;
  int puts = 0;
  int different = 0;
  for (int i = 0; i < 10'000; ++i) {
    one.Next(&a);
    same.Next(&b);
    other.Next(&c);
    ASSERT_EQ(a.key, b.key);
    ASSERT_EQ(a.operation, b.operation);
    puts += a.operation == Operation::kPut ? 1 : 0;
    different += a.key != c.key ? 1 : 0;
  }
  EXPECT_NEAR(puts, 3000, 200);
  EXPECT_GT(different, 9900);
}

TEST(WorkloadTest, ZipfMatchesExactWeights) {
  constexpr int kCount = 1000;
  constexpr int kSamples = 1'000'000;
  const Zipf zipf(kCount);
  Random random(1);
  std::vector<int> counts(kCount + 1);
  for (int i = 0; i < kSamples; ++i) {
    ++counts.at(zipf.Sample(random));
  }
  double sum = 0;
  for (int rank = 1; rank <= kCount; ++rank) {
    sum += std::pow(rank, -0.99);
  }
  EXPECT_EQ(counts[0], 0);
  for (const int rank : {1, 2, 3, 10, 100, 1000}) {
    const double expected = kSamples * std::pow(rank, -0.99) / sum;
    EXPECT_NEAR(counts[static_cast<std::size_t>(rank)], expected, 5 * std::sqrt(expected)) << rank;
  }
}

TEST(WorkloadTest, SupportsASingleKey) {
  for (const Distribution distribution :
       {Distribution::kUniform, Distribution::kZipf, Distribution::kSequential}) {
    Workload workload({.keys = 1, .value_size = 1, .distribution = distribution}, kPuts, 1);
    Request request;
    workload.Next(&request);
    const std::string key = request.key;
    workload.Next(&request);
    EXPECT_EQ(request.key, key);
    EXPECT_EQ(request.value.size(), 1u);
  }
}

}  // namespace
}  // namespace lockstep::server::bench
