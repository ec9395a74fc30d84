#include "server/shell/os/descendants.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstddef>
#include <fstream>
#include <map>
#include <sstream>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"

namespace lockstep::server {
namespace {

std::optional<ProcessEntry> ReadProcess(const std::string& name) {
  std::ifstream file(absl::StrCat("/proc/", name, "/stat"));
  ProcessEntry process;
  std::string rest;
  if (!(file >> process.id) || !std::getline(file, rest, '\0')) {
    return std::nullopt;
  }
  // The program's name comes first, in parentheses, and may contain any character.
  std::istringstream fields(rest.substr(rest.rfind(')') + 1));
  char state = 0;
  pid_t group = 0;
  if (!(fields >> state >> process.parent >> group >> process.session)) {
    return std::nullopt;
  }
  process.zombie = state == 'Z';
  return process;
}

}  // namespace

std::optional<ProcessEntry> ThisProcess() { return ReadProcess("self"); }

std::vector<ProcessEntry> Descendants(const std::vector<ProcessEntry>& except) {
  const std::optional<ProcessEntry> self = ThisProcess();
  DIR* const directory = self ? opendir("/proc") : nullptr;
  if (directory == nullptr) {
    return {};
  }
  std::multimap<pid_t, ProcessEntry> by_parent;
  while (const dirent* const entry = readdir(directory)) {
    if (!absl::ascii_isdigit(static_cast<unsigned char>(entry->d_name[0]))) {
      continue;
    }
    const std::optional<ProcessEntry> process = ReadProcess(entry->d_name);
    if (process && std::none_of(except.begin(), except.end(), [&process](const ProcessEntry& one) {
          return one.id == process->id;
        })) {
      by_parent.emplace(process->parent, *process);
    }
  }
  closedir(directory);
  std::vector<ProcessEntry> tree = {*self};
  for (std::size_t i = 0; i < tree.size(); ++i) {
    while (const auto child = by_parent.extract(tree[i].id)) {
      tree.push_back(child.mapped());
    }
  }
  tree.erase(tree.begin());
  return tree;
}

void SignalProcesses(const std::vector<ProcessEntry>& processes, int signal) {
  const std::optional<ProcessEntry> self = ThisProcess();
  const bool same_namespace = self && self->id == getpid();
  for (const ProcessEntry& process : processes) {
    if (same_namespace) {
      kill(process.id, signal);
    } else if (const int handle =
                   open(absl::StrCat("/proc/", process.id).c_str(), O_RDONLY | O_CLOEXEC);
               handle >= 0) {
      syscall(SYS_pidfd_send_signal, handle, signal, nullptr, 0);
      close(handle);
    }
  }
}

}  // namespace lockstep::server
