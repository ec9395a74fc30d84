#include "server/node/inspect/usage.h"

#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>

#include <algorithm>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_format.h"

namespace lockstep::server {
namespace {

RC_GTEST_PROP(UsageSummaryTest, ListsTheLargestPrefixes, ()) {
  const auto keys = *rc::gen::container<std::set<std::string>>(
      rc::gen::nonEmpty(rc::gen::container<std::string>(rc::gen::element('a', '/', ':', '\xff'))));
  v1::UsageRequest request;
  request.set_limit(*rc::gen::inRange(1U, 9U));
  UsageSummary summary(request);
  std::map<std::string, std::uint64_t> sums;
  for (const std::string& key : keys) {
    summary.Add(key, {.keys = 1, .live_bytes = key.size()});
    for (auto at = key.find_first_of("/:"); at != std::string::npos;
         at = key.find_first_of("/:", at + 1)) {
      sums[key.substr(0, at + 1)] += key.size();
    }
  }
  std::vector<std::uint64_t> expected;
  for (auto each = sums.begin(); each != sums.end(); ++each) {
    const auto next = std::next(each);
    if (next == sums.end() || !next->first.starts_with(each->first) ||
        next->second != each->second) {
      expected.push_back(each->second);
    }
  }
  std::ranges::sort(expected, std::greater());
  expected.resize(std::min<std::size_t>(expected.size(), request.limit()));

  v1::UsageResponse response;
  summary.Finish(&response);
  std::vector<std::uint64_t> listed;
  for (const v1::Usage& prefix : response.prefixes()) {
    RC_ASSERT(prefix.live_bytes() == sums.at(prefix.name()));
    listed.push_back(prefix.live_bytes());
  }
  RC_ASSERT(listed == expected);
  RC_ASSERT(response.total().keys() == keys.size());
}

class UsageScanTest : public ::testing::Test {
 protected:
  UsageScanTest() { history_.KeepHistory(revision_); }

  kv::RowId NextId() {
    revision_ = revision_.Next();
    return history_.FirstIdOf(revision_);
  }
  void Put(const std::string& key, int times = 1) {
    for (int i = 0; i < times; ++i) {
      history_.Put({key}, NextId(), "value", nullptr, {});
    }
  }
  v1::UsageResponse Scan(const std::function<void()>& between_steps) {
    UsageScan scan{v1::UsageRequest()};
    for (; steps_ < 1000; ++steps_) {
      if (const std::optional<v1::UsageResponse> response = scan.Step(history_, revision_, 10)) {
        return *response;
      }
      between_steps();
    }
    ADD_FAILURE() << "the scan does not end";
    return {};
  }

  kv::History history_;
  Revision revision_{1};
  int steps_ = 0;
};

TEST_F(UsageScanTest, PausesWithinOneKeyAndIgnoresLaterWrites) {
  Put("k", 1000);
  const v1::UsageResponse usage = Scan([this] { Put("k", 50); });
  EXPECT_GE(steps_, 90);
  EXPECT_EQ(usage.total().history_versions(), 999U);
  EXPECT_EQ(usage.total().history_bytes(), 999U * 6);
  EXPECT_FALSE(usage.approximate());
}

TEST_F(UsageScanTest, WritersCannotOutrunIt) {
  const auto append = [this] {
    for (int i = 0; i < 100; ++i) {
      Put(absl::StrFormat("%09d", revision_.value));
    }
  };
  append();
  EXPECT_EQ(Scan(append).total().keys(), 100U);
}

TEST_F(UsageScanTest, SurvivesACompactionThatErasesItsPosition) {
  Put("a", 100);
  Put("b");
  const v1::UsageResponse usage = Scan([this] {
    history_.Delete(*history_.Find("a")->key, NextId());
    Put("b");
    history_.Compact(revision_);
    history_.Sweep(1000);
  });
  EXPECT_TRUE(usage.approximate());
  EXPECT_EQ(usage.total().keys(), 2U);
  EXPECT_EQ(usage.largest_keys_size(), 2);
}

}  // namespace
}  // namespace lockstep::server
