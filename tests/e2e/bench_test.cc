// lockstep-bench as people run it, against real nodes. What it measures here means nothing.

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_join.h"
#include "tests/e2e/cluster.h"
#include "tests/storage/temporary_folder.h"
#include "tests/support/process.h"

namespace lockstep::e2e {
namespace {

using Arguments = std::vector<std::string>;

Result Bench(Arguments arguments) {
  arguments.insert(arguments.begin(), Program("lockstep-bench"));
  const Arguments quick = {"--keys", "200", "--duration", "100ms", "--warmup", "10ms"};
  arguments.insert(arguments.end(), quick.begin(), quick.end());
  return RunToEnd(arguments, "", std::chrono::minutes(2));
}

// Processes whose command line has `text`.
int Running(const std::string& text) {
  int count = 0;
  for (const auto& entry : std::filesystem::directory_iterator("/proc")) {
    std::ifstream file(entry.path() / "cmdline");
    const std::string line{std::istreambuf_iterator<char>(file), {}};
    count += line.find(text) != std::string::npos ? 1 : 0;
  }
  return count;
}

TEST(BenchTest, MeasuresAClusterThatRuns) {
  const storage::TemporaryFolder folder;
  const Cluster cluster(folder / "nodes");
  const std::string endpoints = absl::StrJoin(cluster.endpoints(), ",");
  const Result missing = Bench({"run", "--endpoints", endpoints, "--op", "get"});
  EXPECT_EQ(missing.exit_code, 1);
  EXPECT_NE(missing.err.find("key not found"), std::string::npos) << missing.err;

  const Result all =
      Bench({"run", "--endpoints", endpoints, "--fill", "--concurrency", "1,32", "--op",
             "put,get,get-lease,get-serializable,get-bounded,cas,get:50+put:50", "--pids",
             "first=" + std::to_string(cluster.pid(1)), "--json"});
  EXPECT_EQ(all.exit_code, 0) << all.err;
  EXPECT_EQ(all.err, "");
  EXPECT_EQ(std::count(all.out.begin(), all.out.end(), '\n'), 1 + 2 * 7) << all.out;
  EXPECT_NE(all.out.find(R"("servers":[{"name":"first")"), std::string::npos) << all.out;

  const Result sessions = Bench({"run", "--endpoints", endpoints, "--sessions", "--connections",
                                 "1", "--concurrency", "1000", "--op", "put,cas"});
  EXPECT_EQ(sessions.exit_code, 0) << sessions.err;
  const Result followers =
      Bench({"run", "--endpoints", endpoints, "--to", "all", "--op", "get,get-serializable"});
  EXPECT_EQ(followers.exit_code, 0) << followers.err;
}

TEST(BenchTest, MeasuresWhatEtcdsClientsDo) {
  const storage::TemporaryFolder folder;
  const Cluster cluster(folder / "nodes");
  const Result all = Bench(
      {"run", "--api", "etcd", "--endpoints", absl::StrJoin(cluster.endpoints(), ","), "--fill",
       "--concurrency", "1,32", "--op", "range,txn,watch,lease,keep-alive,range:50+put:50",
       "--range-keys", "1,100", "--watchers", "1,50", "--leases", "100", "--json"});
  EXPECT_EQ(all.exit_code, 0) << all.err;
  EXPECT_EQ(all.err, "");
  EXPECT_EQ(std::count(all.out.begin(), all.out.end(), '\n'), 1 + 2 * 9) << all.out;
  for (const char* const text : {R"("op":"range-100")", R"("op":"watch-50")"}) {
    EXPECT_NE(all.out.find(text), std::string::npos) << text << " is missing in " << all.out;
  }
  const Result watched =
      Bench({"run", "--api", "etcd", "--endpoints", cluster.endpoints().front(), "--to", "all",
             "--op", "watch", "--watchers", "20", "--rate", "200"});
  EXPECT_EQ(watched.exit_code, 0) << watched.err;
}

TEST(BenchTest, TellsWhatWatchesAndLeasesTakeInMemory) {
  const storage::TemporaryFolder folder;
  const Result result = Bench({"compare", "--against", Program("lockstepd"), "--api", "etcd",
                               "--nodes", "1", "--rounds", "1", "--watch-memory", "--lease-memory",
                               "--timeout", "1m", "--dir", folder.path()});
  EXPECT_EQ(result.exit_code, 0) << result.err;
  for (const char* const text : {"through etcd's API", "watch-memory", "lease-memory"}) {
    EXPECT_NE(result.out.find(text), std::string::npos) << text << " is missing in " << result.out;
  }
}

TEST(BenchTest, ANodeThatIsKilledIsToldInWords) {
  const storage::TemporaryFolder folder;
  Cluster cluster(folder / "nodes", {.nodes = 1});
  Process bench({Program("lockstep-bench"), "run", "--endpoints", cluster.client_address(1),
                 "--duration", "1h", "--fill", "--keys", "10", "--warmup", "0s"});
  while (bench.out().find("fill") == std::string::npos && bench.running()) {
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
  }
  cluster.Kill(1);
  const std::optional<Ended> ended = bench.Wait(std::chrono::minutes(1));
  ASSERT_TRUE(ended.has_value());
  EXPECT_EQ(ended->exit_code, 1);
  EXPECT_NE(bench.err().find(cluster.client_address(1) + ": "), std::string::npos) << bench.err();
  const Result refused =
      Bench({"run", "--endpoints", cluster.client_address(1), "--timeout", "10ms"});
  EXPECT_EQ(refused.exit_code, 1);
  EXPECT_NE(refused.err.find("Connection refused"), std::string::npos) << refused.err;
}

TEST(BenchTest, ComparesAndLeavesNothingBehind) {
  const storage::TemporaryFolder folder;
  std::filesystem::create_directory(folder / "data");
  const std::string page = folder / "page.html";
  const Result result = Bench({"compare", "--against", Program("lockstepd"), "--rounds", "1",
                               "--op", "put,get", "--concurrency", "1,8", "--failover", "--restart",
                               "--catch-up", "--dir", folder / "data", "--html", page});
  EXPECT_EQ(result.exit_code, 0) << result.err;
  for (const char* const text :
       {"lockstep ops/s", "other ops/s", "fill", "put", "get", "failover", "restart", "catch-up"}) {
    EXPECT_NE(result.out.find(text), std::string::npos) << text << " is missing in " << result.out;
  }
  EXPECT_GT(std::filesystem::file_size(page), 1000u);
  EXPECT_TRUE(std::filesystem::is_empty(folder / "data"));
  EXPECT_EQ(Running(folder / "data"), 0);
}

TEST(BenchTest, ComparesAtAFollower) {
  const storage::TemporaryFolder folder;
  const Result result =
      Bench({"compare", "--against", Program("lockstepd"), "--api", "etcd", "--to", "follower",
             "--rounds", "1", "--op", "put", "--concurrency", "1", "--dir", folder.path()});
  EXPECT_EQ(result.exit_code, 0) << result.err;
  EXPECT_NE(result.out.find("at a follower"), std::string::npos) << result.out;
}

TEST(BenchTest, ComparesOverTls) {
  const storage::TemporaryFolder folder;
  const Result result =
      Bench({"compare", "--against", Program("lockstepd"), "--tls", "--nodes", "1", "--rounds", "1",
             "--op", "put", "--concurrency", "8", "--dir", folder.path()});
  EXPECT_EQ(result.exit_code, 0) << result.err;
  EXPECT_NE(result.out.find("1 node each"), std::string::npos) << result.out;
  EXPECT_NE(result.out.find("over TLS"), std::string::npos) << result.out;
}

TEST(BenchTest, AnInterruptedComparisonLeavesNothingBehind) {
  const storage::TemporaryFolder folder;
  std::filesystem::create_directory(folder / "data");
  Process bench({Program("lockstep-bench"), "compare", "--against", Program("lockstepd"), "--dir",
                 folder / "data", "--duration", "1h", "--keys", "10"});
  while (bench.out().empty() && bench.running()) {  // it says what it compares once both serve
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
  }
  EXPECT_GE(Running(folder / "data"), 7);
  bench.Signal(SIGINT);
  const std::optional<Ended> ended = bench.Wait(std::chrono::minutes(1));
  ASSERT_TRUE(ended.has_value());
  EXPECT_EQ(ended->signal, SIGINT);
  EXPECT_TRUE(std::filesystem::is_empty(folder / "data"));
  EXPECT_EQ(Running(folder / "data"), 0);
}

TEST(BenchTest, AProgramThatIsNoNodeIsToldInWords) {
  const storage::TemporaryFolder folder;
  const Result result = Bench({"compare", "--against", "/bin/false", "--dir", folder / "."});
  EXPECT_EQ(result.exit_code, 1);
  EXPECT_NE(result.err.find("/bin/false has exited"), std::string::npos) << result.err;
}

}  // namespace
}  // namespace lockstep::e2e
