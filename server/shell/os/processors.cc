#include "server/shell/os/processors.h"

#include <sched.h>

#include <algorithm>
#include <fstream>
#include <thread>

#include "server/shell/os/cgroup.h"

namespace lockstep::server {

std::uint64_t UsableProcessors(const std::filesystem::path& root) {
  cpu_set_t allowed;
  // It fails on a machine with more processors than the set holds.
  std::int64_t processors = sched_getaffinity(0, sizeof(allowed), &allowed) == 0
                                ? std::int64_t{CPU_COUNT(&allowed)}
                                : std::int64_t{std::thread::hardware_concurrency()};
  for (const std::filesystem::path& directory : CgroupDirectories("cpu", root)) {
    // Without a limit, the quota is "max" in version 2, and -1 in version 1.
    std::int64_t quota = 0;
    std::int64_t period = 0;
    if (!(std::ifstream(directory / "cpu.max") >> quota >> period)) {
      std::ifstream(directory / "cpu.cfs_quota_us") >> quota;
      std::ifstream(directory / "cpu.cfs_period_us") >> period;
    }
    if (quota > 0 && period > 0) {
      processors = std::min(processors, (quota + period - 1) / period);
    }
  }
  return static_cast<std::uint64_t>(std::max<std::int64_t>(processors, 1));
}

}  // namespace lockstep::server
