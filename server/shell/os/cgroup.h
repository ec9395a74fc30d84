// Finds the files that hold the limits of the process's cgroup.

#ifndef LOCKSTEP_SERVER_SHELL_OS_CGROUP_H_
#define LOCKSTEP_SERVER_SHELL_OS_CGROUP_H_

#include <filesystem>
#include <string>
#include <vector>

namespace lockstep::server {

// Returns the directories of the process's cgroup and of its ancestors, in version 2 and in version 1's hierarchy of
// `controller`. Some may not exist. Reads /proc under `root`.
std::vector<std::filesystem::path> CgroupDirectories(const std::string& controller,
                                                     const std::filesystem::path& root);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_CGROUP_H_
