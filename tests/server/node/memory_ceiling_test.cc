#include <gtest/gtest.h>

#include <cstdint>
#include <filesystem>
#include <fstream>
#include <string>

#include "core/admission/ledger.h"
#include "server/node/base/settings.h"
#include "server/shell/os/memory.h"
#include "tests/storage/temporary_folder.h"

namespace lockstep::server {
namespace {

constexpr std::uint64_t kMiB = 1 << 20;

Settings WithCeiling(std::uint64_t bytes, Settings settings = {}) {
  settings.memory_bytes_max = bytes;
  ApplyMemoryCeiling(&settings);
  return settings;
}

TEST(MemoryCeilingTest, AFullIndexLeavesAllMinimums) {
  for (const std::uint64_t ceiling : {64 * kMiB, 1024 * kMiB, 65'536 * kMiB}) {
    const ReplicaConfig core = WithCeiling(ceiling).core;
    MemoryLedger ledger(core.memory_bytes_max, 0);
    const MemoryHold index(ledger.meter(MemoryAccount::kData), core.index_bytes_max);
    EXPECT_FALSE(ledger.is_short());
    EXPECT_LT(ledger.Attainable(MemoryAccount::kLargeResponses), ceiling / 16);
  }
}

TEST(MemoryCeilingTest, FourCopiesOfAFollowersBacklogFitInAQuarter) {
  for (const std::uint64_t ceiling : {256 * kMiB, 1024 * kMiB, 65'536 * kMiB}) {
    EXPECT_LE(4 * (2 * WithCeiling(ceiling).core.backlog_bytes_max), ceiling / 4);
  }
}

TEST(MemoryCeilingTest, RaisesNoDefaultAndLeavesTheCacheToTheLedger) {
  EXPECT_EQ(WithCeiling(65'536 * kMiB).core.cache_bytes, ReplicaConfig().cache_bytes);
  EXPECT_EQ(WithCeiling(128 * kMiB).core.cache_bytes, 8 * kMiB);
  EXPECT_EQ(WithCeiling(1024 * kMiB).core.watch_limits.watches_max, 131'072U);
  Settings given;
  given.core.cache_bytes = 100 * kMiB;
  given.given["cache-bytes"] = {"100MiB"};
  EXPECT_EQ(WithCeiling(128 * kMiB, given).core.cache_bytes, 100 * kMiB);
}

TEST(MemoryCeilingTest, BoundsTheLogDuringASnapshot) {
  const raft::Config config = WithCeiling(256 * kMiB).core.raft;
  EXPECT_EQ(config.snapshot_log_bytes_max + config.snapshot_log_growth_max, 16 * kMiB);
}

TEST(MemoryCeilingTest, BoundsTheAppendsInFlight) {
  EXPECT_EQ(WithCeiling(256 * kMiB).core.raft.appends_in_flight_max, 8U);
  EXPECT_EQ(WithCeiling(4096 * kMiB).core.raft.appends_in_flight_max, 64U);
  Settings given;
  given.given["appends-in-flight-max"] = {"64"};
  given.memory_bytes_max = 256 * kMiB;
  EXPECT_EQ(ApplyMemoryCeiling(&given).at("appends-in-flight-max"), 8U);
  EXPECT_EQ(given.core.raft.appends_in_flight_max, 8U);
}

TEST(MemoryCeilingTest, RetainsALongLogOnDisk) {
  Settings given;
  given.core.raft.entries_retained_bytes = 4096 * kMiB;
  given.given["entries-retained-bytes"] = {"4GiB"};
  const raft::Config config = WithCeiling(256 * kMiB, given).core.raft;
  EXPECT_EQ(config.entries_retained_bytes, 8 * kMiB);
  EXPECT_EQ(config.spill_bytes_max, 4096 * kMiB);
}

TEST(MemoryLimitTest, IsTheLowestOfTheCgroupAndItsAncestors) {
  const storage::TemporaryFolder root;
  const auto write = [&root](const std::string& name, const std::string& text) {
    const std::filesystem::path path = root / name;
    std::filesystem::create_directories(path.parent_path());
    std::ofstream(path) << text;
  };
  const std::uint64_t machine = MemoryLimit(root.path());
  EXPECT_GT(machine, 64 * kMiB);

  write("proc/self/cgroup", "0::/pods/a:b\n");
  write("sys/fs/cgroup/pods/a:b/memory.max", "max\n");
  EXPECT_EQ(MemoryLimit(root.path()), machine);
  write("sys/fs/cgroup/pods/memory.max", "5000\n");
  EXPECT_EQ(MemoryLimit(root.path()), 5000U);
  EXPECT_EQ(DefaultMemoryCeiling(root.path()), 4000U);

  write("proc/self/cgroup", "5:cpu:/x\n4:memory:/docker/1\n");
  write("sys/fs/cgroup/memory/memory.limit_in_bytes", "7000\n");
  EXPECT_EQ(MemoryLimit(root.path()), 7000U);
  write("sys/fs/cgroup/memory/memory.stat",
        "cache 1\nhierarchical_memory_limit 6000\ntotal_rss 2\n");
  EXPECT_EQ(MemoryLimit(root.path()), 6000U) << "an ancestor that is not visible";
}

}  // namespace
}  // namespace lockstep::server
