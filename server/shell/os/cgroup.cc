#include "server/shell/os/cgroup.h"

#include <fstream>

#include "absl/strings/match.h"
#include "absl/strings/str_split.h"

namespace lockstep::server {

std::vector<std::filesystem::path> CgroupDirectories(const std::string& controller,
                                                     const std::filesystem::path& root) {
  std::vector<std::filesystem::path> directories;
  std::ifstream cgroups(root / "proc/self/cgroup");
  // cgroups(7): hierarchy:controllers:path
  for (std::string line; std::getline(cgroups, line);) {
    const std::vector<std::string> fields = absl::StrSplit(line, absl::MaxSplits(':', 2));
    if (fields.size() != 3 ||
        !(fields[1].empty() || absl::StrContains("," + fields[1] + ",", "," + controller + ","))) {
      continue;
    }
    const std::filesystem::path mount =
        root / "sys/fs/cgroup" / (fields[1].empty() ? "" : controller);
    for (std::filesystem::path path = std::filesystem::path(fields[2]).relative_path();
         !path.empty(); path = path.parent_path()) {
      directories.push_back(mount / path);
    }
    directories.push_back(mount);  // a container may see its own cgroup here, whatever its path is
  }
  return directories;
}

}  // namespace lockstep::server
