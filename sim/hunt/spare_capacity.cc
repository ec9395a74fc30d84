#include "sim/hunt/spare_capacity.h"

#include <sched.h>

#include <algorithm>
#include <cmath>
#include <fstream>
#include <sstream>
#include <string>
#include <utility>

namespace lockstep::sim {
namespace {

constexpr Duration kMeasuringInterval = Milliseconds(150);
// A container's quota shows only after it is exceeded.
constexpr double kRunsPerIntervalMax = 4;

// Returns the number after `name` in a file of such lines, or 0.
std::uint64_t FieldIn(const std::filesystem::path& path, const std::string& name) {
  std::ifstream file(path);
  for (std::string word; file >> word;) {
    if (std::uint64_t value = 0; word == name && file >> value) {
      return value;
    }
  }
  return 0;
}

bool IsNearLimit(const std::filesystem::path& limit_file, std::uint64_t used_bytes) {
  std::uint64_t limit = 0;
  return std::ifstream(limit_file) >> limit && used_bytes > limit / 4 * 3;
}

}  // namespace

MachineLoad MachineLoad::Read(const std::filesystem::path& root) {
  MachineLoad load;
  cpu_set_t allowed;
  const bool knows_affinity = sched_getaffinity(0, sizeof(allowed), &allowed) == 0;
  std::ifstream stat(root / "proc/stat");
  // proc(5): cpuN user nice system idle iowait irq softirq steal
  for (std::string line; std::getline(stat, line) && line.starts_with("cpu");) {
    std::istringstream fields(line.substr(3));
    if (std::size_t number = 0;
        line[3] != ' ' && fields >> number && (!knows_affinity || CPU_ISSET(number, &allowed))) {
      ++load.processors;
      for (std::uint64_t i = 0, ticks = 0; i < 8 && fields >> ticks; ++i) {
        load.all_ticks += ticks;
        load.idle_ticks += i == 3 ? ticks : 0;
      }
    }
  }
  // Versions 2 and 1 of cgroups(7), as a container sees its own.
  const std::filesystem::path cgroup = root / "sys/fs/cgroup";
  load.throttled_periods = FieldIn(cgroup / "cpu.stat", "nr_throttled") +
                           FieldIn(cgroup / "cpu/cpu.stat", "nr_throttled");
  load.has_memory = FieldIn(root / "proc/meminfo", "MemAvailable:") >=
                        FieldIn(root / "proc/meminfo", "MemTotal:") / 4 &&
                    !IsNearLimit(cgroup / "memory.max", FieldIn(cgroup / "memory.stat", "anon")) &&
                    !IsNearLimit(cgroup / "memory/memory.limit_in_bytes",
                                 FieldIn(cgroup / "memory/memory.stat", "total_rss"));
  return load;
}

unsigned RunsThatFit(const MachineLoad& before, const MachineLoad& after) {
  if (!after.has_memory || after.throttled_periods != before.throttled_periods ||
      after.all_ticks <= before.all_ticks || after.idle_ticks < before.idle_ticks) {
    return 0;
  }
  const double idle_processors =
      static_cast<double>(after.processors * (after.idle_ticks - before.idle_ticks)) /
      static_cast<double>(after.all_ticks - before.all_ticks);
  return static_cast<unsigned>(std::min(std::round(idle_processors), kRunsPerIntervalMax));
}

void SpareCapacity::Measure() {
  if (since_last_.Elapsed() >= kMeasuringInterval) {
    const MachineLoad now = MachineLoad::Read();
    runs_ = RunsThatFit(std::exchange(last_, now), now);
    since_last_ = Stopwatch();
  }
}

}  // namespace lockstep::sim
