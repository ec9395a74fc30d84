#include "server/shell/os/processors.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <string>

#include "tests/storage/temporary_folder.h"

namespace lockstep::server {
namespace {

TEST(ProcessorsTest, TheQuotaOfTheCgroupOrAnAncestorLimitsThem) {
  const storage::TemporaryFolder root;
  const auto write = [&root](const std::string& name, const std::string& text) {
    const std::filesystem::path path = root / name;
    std::filesystem::create_directories(path.parent_path());
    std::ofstream(path) << text;
  };
  const std::uint64_t allowed = UsableProcessors(root.path());
  write("proc/self/cgroup", "0::/pods/a\n");
  write("sys/fs/cgroup/pods/a/cpu.max", "max 100000\n");
  EXPECT_EQ(UsableProcessors(root.path()), allowed);
  write("sys/fs/cgroup/pods/cpu.max", "110000 100000\n");
  EXPECT_EQ(UsableProcessors(root.path()), std::min<std::uint64_t>(allowed, 2));
  write("sys/fs/cgroup/pods/cpu.max", "50000 100000\n");
  EXPECT_EQ(UsableProcessors(root.path()), 1U);

  write("proc/self/cgroup", "5:cpuset:/x\n4:cpu,cpuacct:/docker/1\n");
  write("sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000\n");
  write("sys/fs/cgroup/cpu/cpu.cfs_quota_us", "-1\n");
  EXPECT_EQ(UsableProcessors(root.path()), allowed);
  write("sys/fs/cgroup/cpu/cpu.cfs_quota_us", "100000\n");
  EXPECT_EQ(UsableProcessors(root.path()), 1U);
}

TEST(ProcessorsTest, HalfOfThemServeClients) {
  EXPECT_EQ(DefaultClientThreads(1), 1U);
  EXPECT_EQ(DefaultClientThreads(2), 1U);
  EXPECT_EQ(DefaultClientThreads(8), 4U);
  EXPECT_EQ(DefaultClientThreads(192), 8U);
}

}  // namespace
}  // namespace lockstep::server
