#include "sim/hunt/spare_capacity.h"

#include <gtest/gtest.h>
#include <sched.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <map>
#include <string>

namespace lockstep::sim {
namespace {

// Reads the load of a machine with these files, and with one processor for this process.
MachineLoad LoadWith(int busy_ticks, int idle_ticks,
                     std::map<std::string, std::string> files = {}) {
  const std::filesystem::path root = testing::TempDir() + "load-" + std::to_string(getpid());
  files["proc/stat"] = "cpu  9 9 9 9\ncpu" + std::to_string(sched_getcpu()) + " " +
                       std::to_string(busy_ticks) + " 0 0 " + std::to_string(idle_ticks) +
                       " 0 0 0 0 0 0\nintr 5\n";
  for (const auto& [path, text] : files) {
    std::filesystem::create_directories((root / path).parent_path());
    std::ofstream(root / path) << text;
  }
  const MachineLoad load = MachineLoad::Read(root);
  std::filesystem::remove_all(root);
  return load;
}

TEST(SpareCapacity, RunsBeginOnlyOnIdleProcessors) {
  EXPECT_EQ(RunsThatFit(LoadWith(100, 100), LoadWith(105, 115)), 1U);
  EXPECT_EQ(RunsThatFit(LoadWith(100, 100), LoadWith(115, 105)), 0U);
  EXPECT_EQ(RunsThatFit({}, {.processors = 64, .idle_ticks = 100, .all_ticks = 100}), 4U);
  EXPECT_EQ(RunsThatFit({}, MachineLoad::Read("/nonexistent")), 0U);
}

TEST(SpareCapacity, ObeysMemoryAndTheLimitsOfAContainer) {
  const auto runs = [](const std::map<std::string, std::string>& files) {
    return RunsThatFit(LoadWith(0, 0), LoadWith(0, 20, files));
  };
  EXPECT_EQ(runs({{"proc/meminfo", "MemTotal: 1000 kB\nMemAvailable: 300 kB\n"}}), 1U);
  EXPECT_EQ(runs({{"proc/meminfo", "MemTotal: 1000 kB\nMemAvailable: 200 kB\n"}}), 0U);
  EXPECT_EQ(runs({{"sys/fs/cgroup/cpu.stat", "nr_periods 5\nnr_throttled 1\n"}}), 0U);
  EXPECT_EQ(
      runs({{"sys/fs/cgroup/memory.max", "max\n"}, {"sys/fs/cgroup/memory.stat", "anon 900\n"}}),
      1U);
  EXPECT_EQ(
      runs({{"sys/fs/cgroup/memory.max", "1000\n"}, {"sys/fs/cgroup/memory.stat", "anon 900\n"}}),
      0U);
}

}  // namespace
}  // namespace lockstep::sim
