#include "server/shell/os/memory_limit.h"

#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_split.h"

namespace lockstep::server {
namespace {

namespace fs = std::filesystem;

// A container may see its own cgroup at the mount point, whatever its path is.
void LowerToLimits(const fs::path& mount, const fs::path& cgroup, const char* file,
                   std::uint64_t* limit) {
  for (fs::path path = cgroup.relative_path();; path = path.parent_path()) {
    std::ifstream in(mount / path / file);
    if (std::uint64_t bytes = 0; in >> bytes && bytes > 0) {  // skips "max"
      *limit = std::min(*limit, bytes);
    }
    if (path.empty()) {
      return;
    }
  }
}

}  // namespace

std::uint64_t MemoryLimit(const fs::path& root) {
  std::uint64_t limit = static_cast<std::uint64_t>(sysconf(_SC_PHYS_PAGES)) *
                        static_cast<std::uint64_t>(sysconf(_SC_PAGESIZE));
  std::ifstream cgroups(root / "proc/self/cgroup");
  // cgroups(7): hierarchy:controllers:path
  for (std::string line; std::getline(cgroups, line);) {
    const std::vector<std::string> fields = absl::StrSplit(line, absl::MaxSplits(':', 2));
    if (fields.size() == 3 && fields[1].empty()) {
      LowerToLimits(root / "sys/fs/cgroup", fields[2], "memory.max", &limit);
      LowerToLimits(root / "sys/fs/cgroup", fields[2], "memory.high", &limit);
    } else if (fields.size() == 3 && absl::StrContains(fields[1], "memory")) {
      LowerToLimits(root / "sys/fs/cgroup/memory", fields[2], "memory.limit_in_bytes", &limit);
    }
  }
  return limit;
}

}  // namespace lockstep::server
