// Determines how much memory this process may use.

#ifndef LOCKSTEP_SERVER_SHELL_OS_MEMORY_LIMIT_H_
#define LOCKSTEP_SERVER_SHELL_OS_MEMORY_LIMIT_H_

#include <cstdint>
#include <filesystem>

namespace lockstep::server {

// Returns the minimum of the machine's memory and the limits of the process's cgroup and its ancestors (v1 or v2).
// Reads /proc and /sys under `root`.
std::uint64_t MemoryLimit(const std::filesystem::path& root = "/");

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_MEMORY_LIMIT_H_
