// Determines how many processors the process can keep busy.

#ifndef LOCKSTEP_SERVER_SHELL_OS_PROCESSORS_H_
#define LOCKSTEP_SERVER_SHELL_OS_PROCESSORS_H_

#include <algorithm>
#include <cstdint>
#include <filesystem>

namespace lockstep::server {

// Returns the minimum of the processors in the affinity mask and the CPU quotas, rounded up, of the process's cgroup and
// its ancestors (v1 or v2). Reads /proc and /sys under `root`.
std::uint64_t UsableProcessors(const std::filesystem::path& root = "/");

// Returns the default of the setting client-threads. The replica and the disk's threads need the other half. More than 8
// would only wait for the replica.
inline std::uint64_t DefaultClientThreads(std::uint64_t processors) {
  return std::clamp<std::uint64_t>(processors / 2, 1, 8);
}

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_PROCESSORS_H_
