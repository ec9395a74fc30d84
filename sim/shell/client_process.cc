#include "sim/shell/client_process.h"

#include <filesystem>
#include <fstream>
#include <set>
#include <string>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"

namespace lockstep::sim {
namespace {

// Returns the names that the links in /proc/PID/fd have for such a connection.
std::set<std::string> SocketNames(std::uint16_t local_port, std::uint16_t remote_port) {
  constexpr std::size_t kInodeColumn = 9;
  std::set<std::string> names;
  for (const char* const path : {"/proc/self/net/tcp", "/proc/self/net/tcp6"}) {
    std::ifstream table(path);
    for (std::string line; std::getline(table, line);) {
      const std::vector<std::string> columns = absl::StrSplit(line, ' ', absl::SkipEmpty());
      if (columns.size() > kInodeColumn &&
          columns[1].ends_with(absl::StrFormat(":%04X", local_port)) &&
          columns[2].ends_with(absl::StrFormat(":%04X", remote_port))) {
        names.insert(absl::StrCat("socket:[", columns[kInodeColumn], "]"));
      }
    }
  }
  return names;
}

bool HasOpen(const server::ProcessEntry& process, const std::set<std::string>& names) {
  namespace fs = std::filesystem;
  std::error_code error;  // the process may exit meanwhile
  for (fs::directory_iterator each(absl::StrCat("/proc/", process.id, "/fd"), error);
       each != fs::directory_iterator(); each.increment(error)) {
    if (names.contains(fs::read_symlink(each->path(), error).string())) {
      return true;
    }
  }
  return false;
}

}  // namespace

std::vector<server::ProcessEntry> ProcessesWithConnection(std::uint16_t client_port,
                                                          std::uint16_t server_port) {
  const std::set<std::string> names = SocketNames(client_port, server_port);
  std::vector<server::ProcessEntry> processes = server::Descendants();
  std::erase_if(processes,
                [&](const server::ProcessEntry& process) { return !HasOpen(process, names); });
  return processes;
}

}  // namespace lockstep::sim
