#include "server/tools/bench/options.h"

#include <gtest/gtest.h>

#include <string>
#include <variant>
#include <vector>

namespace lockstep::server::bench {
namespace {

using Arguments = std::vector<std::string>;

template <class T>
T Parsed(const Arguments& arguments) {
  const absl::StatusOr<Invocation> invocation = ParseCommandLine(arguments);
  EXPECT_TRUE(invocation.ok()) << invocation.status();
  return invocation.ok() ? std::get<T>(invocation->command) : T();
}

std::string ErrorOf(const Arguments& arguments) {
  const absl::StatusOr<Invocation> invocation = ParseCommandLine(arguments);
  return invocation.ok() ? "(no error)" : std::string(invocation.status().message());
}

TEST(BenchOptionsTest, ParsesRun) {
  const auto run = Parsed<RunCommand>({"run",
                                       "--api",
                                       "etcd",
                                       "--endpoints",
                                       "127.0.0.1:1,[::1]:2",
                                       "--to",
                                       "all",
                                       "--fill",
                                       "--op",
                                       "put,get:80+put:20",
                                       "--concurrency",
                                       "1,64",
                                       "--keys",
                                       "5",
                                       "--key-size",
                                       "30",
                                       "--value-size",
                                       "7",
                                       "--distribution",
                                       "zipf",
                                       "--warmup",
                                       "0s",
                                       "--duration",
                                       "250ms",
                                       "--seed",
                                       "9",
                                       "--rate",
                                       "1000",
                                       "--timeout",
                                       "3s",
                                       "--pids",
                                       "a=12,13"});
  EXPECT_TRUE(run.etcd);
  EXPECT_TRUE(run.all_endpoints);
  EXPECT_TRUE(run.fill);
  ASSERT_EQ(run.endpoints.size(), 2u);
  EXPECT_EQ(run.endpoints[1].ToString(), "[::1]:2");
  ASSERT_EQ(run.series.mixes.size(), 2u);
  EXPECT_EQ(run.series.mixes[0].ToString(), "put");
  EXPECT_EQ(run.series.mixes[1].ToString(), "get:80+put:20");
  EXPECT_EQ(run.series.concurrencies, (std::vector<int>{1, 64}));
  const LoadOptions load = run.series.LoadFor(run.series.mixes[1], 64);
  EXPECT_EQ(load.connections, 10);
  EXPECT_EQ(run.series.LoadFor(run.series.mixes[1], 1).connections, 1);
  EXPECT_EQ(load.space.keys, 5u);
  EXPECT_EQ(load.space.key_size, 30u);
  EXPECT_EQ(load.space.value_size, 7u);
  EXPECT_EQ(load.space.distribution, Distribution::kZipf);
  EXPECT_EQ(load.warmup, Duration());
  EXPECT_EQ(load.duration, Milliseconds(250));
  EXPECT_EQ(load.seed, 9u);
  EXPECT_EQ(load.rate, 1000);
  EXPECT_EQ(load.timeout, Seconds(3));
  ASSERT_EQ(run.servers.size(), 2u);
  EXPECT_EQ(run.servers[0].name, "a");
  EXPECT_EQ(run.servers[0].pid, 12);
  EXPECT_EQ(run.servers[1].name, "13");
  const LoadOptions fill = run.series.Fill();
  EXPECT_EQ(fill.requests, 5u);
  EXPECT_EQ(fill.rate, 0);
}

// Each number of keys, and each number of watchers, is a measurement of its own.
TEST(BenchOptionsTest, ExpandsRangeAndWatchMixes) {
  const auto run = Parsed<RunCommand>({"run", "--api", "etcd", "--op",
                                       "range,txn,watch,keep-alive,range:20+put:80", "--range-keys",
                                       "5,50", "--watchers", "3", "--leases", "7"});
  std::vector<std::string> names;
  for (const Mix& mix : run.series.mixes) {
    names.push_back(mix.ToString());
  }
  EXPECT_EQ(names, (Arguments{"range-5", "range-50", "txn", "watch-3", "keep-alive",
                              "range-5:20+put:80", "range-50:20+put:80"}));
  EXPECT_EQ(run.series.load.leases, 7u);
  const auto compare = Parsed<CompareCommand>({"compare", "--lockstepd", "/bin/true", "--etcd",
                                               "/bin/true", "--api", "etcd", "--op", "range"});
  EXPECT_TRUE(compare.clusters[0].uses_etcd_api);
  EXPECT_FALSE(compare.clusters[0].etcd);
  EXPECT_EQ(compare.series.mixes.size(), 3u);
}

TEST(BenchOptionsTest, FillBatchesOnlySmallValues) {
  const auto run = Parsed<RunCommand>({"run", "--keys", "1000"});
  EXPECT_EQ(run.series.BatchedFill().keys_per_put, kKeysPerPutMax);
  EXPECT_EQ(run.series.BatchedFill().requests, 1000u);
  const auto large = Parsed<RunCommand>({"run", "--value-size", "1000000"});
  EXPECT_EQ(large.series.BatchedFill().keys_per_put, 1u);
  const auto resumed = Parsed<RunCommand>({"run", "--api", "etcd", "--op", "resume-watches"});
  EXPECT_EQ(resumed.series.BatchedFill().keys_per_put, 1u) << "each change needs a revision";
}

TEST(BenchOptionsTest, ParsesCompare) {
  const auto etcd =
      Parsed<CompareCommand>({"compare", "--lockstepd", "/bin/true", "--etcd", "/bin/false",
                              "--lockstepd-flags", "--lease-reads on", "--rounds", "2",
                              "--failover", "--dir", "/x", "--html", "y", "--max-age", "3s"});
  EXPECT_EQ(etcd.clusters[0].max_age, Seconds(3));
  EXPECT_EQ(etcd.clusters[0].program, "/bin/true");
  EXPECT_EQ(etcd.clusters[0].flags, (Arguments{"--lease-reads", "on"}));
  EXPECT_FALSE(etcd.clusters[0].etcd);
  EXPECT_EQ(etcd.clusters[1].program, "/bin/false");
  EXPECT_TRUE(etcd.clusters[1].etcd);
  EXPECT_EQ(etcd.rounds, 2);
  EXPECT_EQ(etcd.scenarios, Arguments{"failover"});
  EXPECT_TRUE(etcd.series.mixes.empty()) << "a scenario alone needs no other load";
  const auto other =
      Parsed<CompareCommand>({"compare", "--lockstepd", "/bin/true", "--against", "/bin/false",
                              "--op", "get-lease", "--restart", "--catch-up"});
  EXPECT_FALSE(other.clusters[1].etcd);
  EXPECT_EQ(other.series.mixes.size(), 1u);
  EXPECT_EQ(other.scenarios, (Arguments{"restart", "catch-up"}));
}

TEST(BenchOptionsTest, KubernetesHasDefaultsOfItsOwn) {
  const LoadOptions load = Parsed<RunCommand>({"run", "--api", "etcd", "--op", "kubernetes",
                                               "--values", "random", "--duration", "4s"})
                               .series.load;
  EXPECT_EQ(load.space.value_size, 4000u);
  EXPECT_EQ(load.space.largest_value(), 20'000u);
  EXPECT_GE(load.warmup, load.compact_every * 2 + Seconds(30));
  EXPECT_EQ(load.compact_every, Seconds(5));
  EXPECT_EQ(load.space.objects, Objects::kRandom);
  EXPECT_EQ(load.duration, Seconds(4));
}

TEST(BenchOptionsTest, HeartbeatsHaveAMillionKeysAndThreeWatchers) {
  const Series series = Parsed<RunCommand>({"run", "--api", "etcd", "--op", "heartbeats"}).series;
  EXPECT_EQ(series.load.space.keys, 1'000'000u);
  EXPECT_EQ(series.load.compact_every, Seconds(300));
  EXPECT_EQ(series.mixes.at(0).watchers, 3u);
  EXPECT_EQ(series.BatchedFill().space.distribution, Distribution::kRoundRobin);
  const Series varied =
      Parsed<RunCommand>({"run", "--api", "etcd", "--op", "heartbeats", "--watchers", "0,3"})
          .series;
  EXPECT_EQ(varied.mixes.at(0).ToString(), "heartbeats-0");
  EXPECT_EQ(varied.mixes.at(1).ToString(), "heartbeats");
}

TEST(BenchOptionsTest, ErrorsNameTheInvalidArgument) {
  const std::vector<std::pair<Arguments, std::string>> cases = {
      {{}, "expected run or compare"},
      {{"run", "--op", "kubernetes"}, "kubernetes requires --api etcd"},
      {{"run", "--api", "etcd", "--op", "put,kubernetes"}, "must be the only operation"},
      {{"run", "--compact-every", "1s"}, "--compact-every requires --api etcd"},
      {{"run", "--value-size", "9-8"}, "--value-size: '8' is not a whole number from 9"},
      {{"run", "--values", "zeros"}, "neither random nor pods"},
      {{"compare", "--against", "/bin/true", "--lockstepd", "/nowhere/lockstepd"},
       "program not found: /nowhere/lockstepd"},
      {{"compare", "--lockstepd", "/bin/true", "--etcd", "/bin/true", "--op", "get-lease"},
       "etcd has no get-lease"},
      {{"compare", "--against", "/bin/true", "--etcd", "/bin/true"}, "excludes"},
      {{"run", "--cert", "mine.pem"}, "--cert and --key must be given together"},
      {{"compare", "--lockstepd", "/bin/true", "--etcd", "/bin/true", "--nodes", "0"},
       "--nodes: '0' is not a whole number from 1 to 9"},
      {{"compare", "--lockstepd", "/bin/true", "--etcd", "/bin/true", "--nodes", "1", "--restart"},
       "--restart requires at least three --nodes"},
      {{"compare", "--lockstepd", "/bin/true", "--etcd", "/bin/true", "--rounds", "0"},
       "--rounds: '0'"},
      {{"compare", "--lockstepd", "/bin/true", "--etcd", "/bin/true", "--op", "range"},
       "--op: range requires --api etcd"},
      {{"run", "--op", "txn"}, "--op: txn requires --api etcd"},
      {{"run", "--op", "grant"}, "'grant' is not one of"},
      {{"run", "--op", "put", "--watchers", "3"}, "--watchers requires --op watch"},
      {{"run", "--api", "etcd", "--op", "watch:50+get:50"}, "watch cannot be part of a mix"},
      {{"run", "--api", "etcd", "--op", "watch", "--value-size", "8"}, "--value-size: at least 16"},
      {{"run", "--api", "etcd", "--op", "range", "--keys", "500"},
       "a range of 10000 keys, and there are 500"},
      {{"run", "--api", "etcd", "--op", "range", "--range-keys", "0"}, "--range-keys: '0'"},
      {{"run", "--nonsense"}, "--nonsense"},
      {{"run", "--op", "putt"}, "'putt' is not one of"},
      {{"run", "--op", "get:80+put:30"}, "add up to 110"},
      {{"run", "--op", "get+put"}, "is not a whole number from 1 to 100"},
      {{"run", "--concurrency", "0"}, "--concurrency: '0'"},
      {{"run", "--concurrency", "1,"}, "--concurrency: ''"},
      {{"run", "--keys", "0"}, "--keys: '0'"},
      {{"run", "--key-size", "3"}, "--key-size: '3'"},
      {{"run", "--distribution", "normal"}, "not one of uniform"},
      {{"run", "--duration", "0s"}, "--duration: '0s'"},
      {{"run", "--endpoints", "http://x:1"}, "--endpoints: 'http://x:1'"},
      {{"run", "--api", "redis"}, "neither lockstep nor etcd"},
      {{"run", "--api", "etcd", "--op", "get-lease"}, "etcd has no get-lease"},
      {{"run", "--api", "etcd", "--sessions"}, "etcd has no sessions"},
      {{"run", "--to", "all"}, "only Lockstep's leader accepts writes"},
      {{"compare", "--to", "follower"}, "only Lockstep's leader accepts writes"},
      {{"compare", "--to", "all"}, "only Lockstep's leader accepts writes"},
      {{"compare", "--to", "any"}, "not one of leader, follower, all"},
      {{"run", "--op", "idle"}, "idle requires --api etcd"},
      {{"run", "--lease-ttl", "10s"}, "--lease-ttl requires --op keep-alive"},
      {{"run", "--compact-history"}, "--compact-history requires --api etcd"},
      {{"run", "--api", "etcd", "--compact-history", "--compact-every", "1s"}, "excludes"},
      {{"run", "--api", "etcd", "--compact-history", "--op", "idle"},
       "does not apply to --op idle"},
      {{"run", "--api", "etcd", "--op", "benchmark"}, "requires --benchmark-flags"},
      {{"run", "--benchmark", "/bin/true"}, "require --op benchmark"},
      {{"run", "--op", "heartbeats"}, "heartbeats requires --api etcd"},
      {{"run", "--api", "etcd", "--op", "heartbeats", "--value-size", "9"},
       "--value-size does not apply"},
      {{"run", "--api", "etcd", "--op", "watch", "--watchers", "0"}, "--watchers: '0'"},
      {{"compare", "--to", "follower", "--nodes", "1"}, "at least two --nodes"},
      {{"run", "--pids", "x"}, "--pids: 'x'"},
  };
  for (const auto& [arguments, text] : cases) {
    const std::string error = ErrorOf(arguments);
    EXPECT_NE(error.find(text), std::string::npos) << error;
    EXPECT_EQ(error.find('\n'), std::string::npos) << error;
  }
}

TEST(BenchOptionsTest, SubcommandHelpShowsUsageAndFlags) {
  const absl::StatusOr<Invocation> help = ParseCommandLine({"run", "--help"});
  ASSERT_TRUE(help.ok()) << help.status();
  ASSERT_TRUE(help->print.has_value());
  EXPECT_NE(help->print->find("--concurrency"), std::string::npos);
  EXPECT_NE(help->print->find("Usage: lockstep-bench run"), std::string::npos) << *help->print;
}

}  // namespace
}  // namespace lockstep::server::bench
