#include "sim/shell/clock/isolation.h"

#include <fcntl.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <filesystem>
#include <fstream>
#include <random>
#include <regex>
#include <set>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "sim/shell/os/private_network.h"

namespace lockstep::sim {
namespace {

namespace fs = std::filesystem;

constexpr int kTracersPerProcessorMax = 1024;

// TCP adapts its buffers and its segments to round-trip times, and may delay an acknowledgement, all in real time. With
// these settings, what a socket sends arrives before the call returns, unless 32 MiB are unread.
constexpr std::pair<const char*, const char*> kTcpSettings[] = {
    {"tcp_rmem", "4096 67108864 67108864"},
    {"tcp_wmem", "4096 33554432 33554432"},
    {"tcp_moderate_rcvbuf", "0"},
    {"tcp_slow_start_after_idle", "0"},
    {"tcp_autocorking", "0"},
    {"tcp_early_retrans", "0"},
    {"tcp_no_metrics_save", "1"},
    {"tcp_limit_output_bytes", "67108864"}};

void Mount(const std::string& source, const std::string& target, const char* type,
           unsigned long flags) {
  if (mount(source.c_str(), target.c_str(), type, flags, nullptr) != 0) {
    throw std::system_error(errno, std::generic_category(), "cannot mount " + target);
  }
}

void Configure(const fs::path& file, const char* value) {
  CheckSystemCall(static_cast<bool>(std::ofstream(file) << value << std::flush),
                  ("cannot write " + file.string()).c_str());
}

// Leaves out sockets and pipes. Replaces each file in one step, since a parallel run may copy it too.
void CopyTree(const fs::path& from, const fs::path& to) {
  const fs::file_status status = fs::symlink_status(from);
  if (fs::is_directory(status)) {
    fs::create_directory(to);
    for (const fs::directory_entry& entry : fs::directory_iterator(from)) {
      CopyTree(entry.path(), to / entry.path().filename());
    }
    fs::permissions(to, status.permissions() | fs::perms::owner_all);
  } else if (fs::is_regular_file(status) || fs::is_symlink(status)) {
    const fs::path draft = to.parent_path() / absl::StrCat(".lockstep-", std::random_device()());
    const absl::Cleanup remove = [&draft] { unlink(draft.c_str()); };
    fs::copy(from, draft, fs::copy_options::copy_symlinks);
    fs::rename(draft, to);
  }
}

std::set<std::string> NamesInTmp(std::vector<std::string> words) {
  for (char** variable = environ; *variable != nullptr; ++variable) {
    if (!std::string_view(*variable).starts_with("OLDPWD=")) {
      words.emplace_back(*variable);
    }
  }
  words.push_back(fs::current_path());
  std::set<std::string> names;
  const std::regex up_to_separator("/tmp/([^/:;,'\"\\s]+)");
  for (const std::string& word : words) {
    for (std::sregex_iterator each(word.begin(), word.end(), up_to_separator), end; each != end;
         ++each) {
      names.insert((*each)[1]);
    }
    if (word.starts_with("/tmp/")) {  // the whole word may be a path with such a character
      names.insert(word.substr(5, word.find('/', 5) - 5));
    }
  }
  std::erase_if(
      names, [](const std::string& name) { return name.empty() || name == "." || name == ".."; });
  return names;
}

}  // namespace

// The name of an abstract socket is a lock that ends with its process.
Descriptor TakeProcessor() {
  cpu_set_t allowed;
  CheckSystemCall(sched_getaffinity(0, sizeof(allowed), &allowed) == 0, "sched_getaffinity");
  Descriptor lock(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const int current = sched_getcpu();
  for (int attempt = 0;; ++attempt) {
    const int processor = (current + attempt) % CPU_SETSIZE;
    if (!CPU_ISSET(processor, &allowed)) {
      continue;
    }
    const int rank = attempt / CPU_SETSIZE;
    sockaddr_un name{.sun_family = AF_UNIX};
    absl::StrCat("lockstep-sim/processor/", processor, "/", rank)
        .copy(name.sun_path + 1, sizeof(name.sun_path) - 1);
    if (bind(lock.get(), reinterpret_cast<const sockaddr*>(&name), sizeof(name)) == 0 ||
        rank == kTracersPerProcessorMax) {
      cpu_set_t one;
      CPU_ZERO(&one);
      CPU_SET(processor, &one);
      CheckSystemCall(sched_setaffinity(0, sizeof(one), &one) == 0, "sched_setaffinity");
      const sched_param no_priority{};
      sched_setscheduler(0, SCHED_BATCH, &no_priority);  // refused only if its priority is lower
      return lock;
    }
  }
}

void EnterNamespaces() {
  EnterPrivateNetwork();
  for (const auto& [name, value] : kTcpSettings) {
    Configure(fs::path("/proc/sys/net/ipv4") / name, value);
  }
  CheckSystemCall(unshare(CLONE_NEWPID | CLONE_NEWNS | CLONE_NEWIPC) == 0,
                  "cannot create a PID namespace");
}

PrivateFiles::PrivateFiles(const std::vector<std::string>& words) {
  Mount("none", "/", nullptr, MS_REC | MS_PRIVATE);
  Mount("proc", "/proc", "proc", MS_NOSUID | MS_NODEV | MS_NOEXEC);
  // Runtimes size their thread pools and heaps by these.
  for (const char* const hidden : {"/sys/fs/cgroup", "/sys/devices/system/cpu", "/dev/shm"}) {
    if (fs::is_directory(hidden)) {
      Mount("tmpfs", hidden, "tmpfs", 0);
    }
  }
  if (const fs::path processors = "/sys/devices/system/cpu"; fs::is_directory(processors)) {
    for (const char* const list : {"online", "possible", "present"}) {
      Configure(processors / list, "0\n");
    }
  }
  if (fs::current_path() != "/tmp") {
    MountTmp(words);
  }
}

std::string PrivateFiles::SharedPath(const std::string& name) const {
  return absl::StrCat("/proc/self/fd/", shared_tmp_.get(), "/", name);
}

void PrivateFiles::MountTmp(const std::vector<std::string>& words) {
  const std::set<std::string> names = NamesInTmp(words);
  shared_tmp_ = Descriptor(open("/tmp", O_PATH | O_CLOEXEC));
  Mount("tmpfs", "/tmp", "tmpfs", 0);
  for (const std::string& name : names) {
    const std::string target = "/tmp/" + name;
    std::error_code is_missing;
    if (fs::is_directory(SharedPath(name), is_missing)) {
      fs::create_directory(target);
    } else if (!fs::exists(SharedPath(name), is_missing) || !std::ofstream(target)) {
      absent_.push_back(name);
      continue;
    }
    Mount(SharedPath(name), target, nullptr, MS_BIND | MS_REC);
  }
}

void PrivateFiles::KeepNewEntries() const {
  std::vector<std::string> errors;
  for (const std::string& name : absent_) {
    try {
      CopyTree("/tmp/" + name, SharedPath(name));
    } catch (const fs::filesystem_error& error) {
      errors.push_back(absl::StrCat("/tmp/", name, " (", error.code().message(), ")"));
    }
  }
  if (!errors.empty()) {
    throw std::runtime_error("cannot copy the command's output from its private /tmp to " +
                             absl::StrJoin(errors, ", "));
  }
}

}  // namespace lockstep::sim
