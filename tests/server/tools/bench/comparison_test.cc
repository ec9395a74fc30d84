#include "server/tools/bench/comparison.h"

#include <gtest/gtest.h>

#include <nlohmann/json.hpp>
#include <string>

namespace lockstep::server::bench {
namespace {

// Returns a measurement of `operations` per second with a latency of `ms`.
Measurement Measured(const std::string& store, int concurrency, std::uint64_t operations,
                     std::uint64_t ms) {
  Measurement measurement{.store = store,
                          .workload = "get",
                          .mix = Mix{{{Operation::kGet, 100}}},
                          .concurrency = concurrency,
                          .result = {.seconds = 1, .operations = operations}};
  measurement.result.latencies[static_cast<std::size_t>(Operation::kGet)].Add(ms * 1'000'000);
  return measurement;
}

Comparison Sample() {
  Comparison comparison{.names = {"ours", "<b>\"theirs\"</b>"}, .versions = {"1 & 2", "3"}};
  comparison.loads.push_back({{{Measured("a", 64, 3000, 2), Measured("b", 64, 1000, 4)},
                               {Measured("a", 64, 1000, 2), Measured("b", 64, 1000, 4)},
                               {Measured("a", 64, 4000, 2), Measured("b", 64, 2000, 4)}}});
  comparison.scenarios.push_back({.name = "failover",
                                  .unit = "seconds",
                                  .description = "from a test",
                                  .numbers = {{1.5, 2}, {2.5, 2}}});
  comparison.scenarios.push_back({.name = "watch-memory",
                                  .unit = "bytes",
                                  .description = "for each",
                                  .numbers = {{300, 900}}});
  return comparison;
}

TEST(ComparisonTest, ComputesRatiosPerRound) {
  const Comparison comparison = Sample();
  const ComparedLoad& load = comparison.loads.front();
  const Spread ratio = load.Ratio();
  EXPECT_DOUBLE_EQ(ratio.median, 2);
  EXPECT_DOUBLE_EQ(ratio.min, 1);
  EXPECT_DOUBLE_EQ(ratio.max, 3);
  EXPECT_DOUBLE_EQ(comparison.scenarios.front().Of(0).median, 2);
  EXPECT_EQ(SpreadOf({}).median, 0);
}

TEST(ComparisonTest, TextAndJsonHaveTheFigures) {
  const std::string text = ToText(Sample());
  EXPECT_NE(text.find("3,000 (1,000-4,000)"), std::string::npos) << text;
  EXPECT_NE(text.find("2.00 (1.00-3.00)"), std::string::npos) << text;
  EXPECT_NE(text.find("failover: from a test"), std::string::npos) << text;
  EXPECT_NE(text.find("watch-memory: for each"), std::string::npos) << text;
  EXPECT_NE(text.find("900 (900-900)"), std::string::npos) << text;
  const std::string json = ToJson(Sample());
  EXPECT_NE(json.find(R"({"compared":"get","concurrency":64,"rounds":3,)"), std::string::npos)
      << json;
  EXPECT_NE(json.find(R"("bytes":{"median":300.0,)"), std::string::npos) << json;
}

TEST(ComparisonTest, ReportsThreadsByRoleAndKind) {
  Measurement measurement = Measured("a", 64, 1'000'000, 2);
  measurement.result.usage.servers = {
      {.name = "1", .role = MemberRole::kFollower, .threads = {{1, "core", 2}}},
      {.name = "2",
       .role = MemberRole::kLeader,
       .threads = {{2, "core", 5}, {3, "clients-1", 3}, {4, "clients-12", 4}, {5, "pages", 0}}},
      {.name = "3", .role = MemberRole::kFollower, .threads = {{6, "core", 4}}}};
  const std::string leader = "clients 7.0 (2 threads, busiest 4.0), core 5.0\n";
  EXPECT_NE(TableRows(measurement).find("threads of leader 2, us: " + leader), std::string::npos);

  Comparison comparison{.names = {"a", "b"}, .versions = {}};
  comparison.loads.push_back({{{measurement, measurement}, {measurement, measurement}}});
  const std::string text = ToText(comparison);
  EXPECT_NE(text.find("a leader: " + leader), std::string::npos) << text;
  EXPECT_NE(text.find("b follower: core 3.0\n"), std::string::npos) << text;
  const Json json = Json::parse(ToJson(comparison))["stores"][0]["leader_threads"]["clients"];
  EXPECT_EQ(json["count"], 2);
  EXPECT_NEAR(json["busiest_cpu_us_per_op"].get<double>(), 4, 1e-9);
}

TEST(ComparisonTest, HtmlIsEscapedAndSelfContained) {
  const std::string html = ToHtml(Sample());
  EXPECT_EQ(html.find("<b>"), std::string::npos);
  EXPECT_NE(html.find("&lt;b&gt;&quot;theirs&quot;&lt;/b&gt;"), std::string::npos);
  EXPECT_NE(html.find("1 &amp; 2"), std::string::npos);
  EXPECT_EQ(html.find("http"), std::string::npos) << "the page must need no network";
  EXPECT_NE(html.find("<polyline"), std::string::npos);
  EXPECT_EQ(html.find("nan"), std::string::npos);
}

TEST(ComparisonTest, FormatsEmptyResults) {
  EXPECT_EQ(ToText({}), "");
  EXPECT_EQ(ToJson(Comparison()), "");
  Comparison silent{.names = {"a", "b"}, .versions = {}};
  silent.loads.push_back({{{Measured("a", 1, 0, 0), Measured("b", 1, 0, 0)}}});
  EXPECT_EQ(ToHtml(silent).find("nan"), std::string::npos);
  EXPECT_EQ(ToHtml(silent).find("inf"), std::string::npos);
}

}  // namespace
}  // namespace lockstep::server::bench
