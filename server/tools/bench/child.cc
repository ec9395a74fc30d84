#include "server/tools/bench/child.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/prctl.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <system_error>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/tools/bench/usage.h"

namespace lockstep::server::bench {
namespace {

// Runs after fork() in a program that may have threads, and so must not allocate.
[[noreturn]] void ExecChild(char* const* arguments, pid_t parent, int log) {
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (getppid() != parent) {
    _exit(126);  // the parent exited before prctl()
  }
  setpgid(0, 0);
  for (const int number : {SIGINT, SIGTERM, SIGHUP}) {
    std::signal(number, SIG_DFL);
  }
  dup2(open("/dev/null", O_RDONLY | O_CLOEXEC), STDIN_FILENO);
  dup2(log, STDOUT_FILENO);
  dup2(log, STDERR_FILENO);
  execv(arguments[0], arguments);
  _exit(127);
}

}  // namespace

absl::StatusOr<std::unique_ptr<TempDirectory>> TempDirectory::Make(const std::string& parent) {
  std::string path = parent + "/lockstep-bench-XXXXXX";
  if (mkdtemp(path.data()) == nullptr) {
    return absl::UnavailableError(
        absl::StrCat("cannot create a directory in ", parent, ": ", std::strerror(errno)));
  }
  return std::unique_ptr<TempDirectory>(new TempDirectory(path));
}

TempDirectory::~TempDirectory() {
  std::error_code ignored;
  std::filesystem::remove_all(path_, ignored);
}

bool TempDirectory::in_memory() const {
  struct statfs system {};
  return statfs(path_.c_str(), &system) == 0 && system.f_type == TMPFS_MAGIC;
}

absl::StatusOr<std::unique_ptr<Child>> Child::Start(std::vector<std::string> command,
                                                    const std::filesystem::path& log) {
  const int fd = open(log.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
  if (fd < 0) {
    return absl::UnavailableError(absl::StrCat(log.string(), ": ", std::strerror(errno)));
  }
  std::vector<char*> arguments;
  for (std::string& argument : command) {
    arguments.push_back(argument.data());
  }
  arguments.push_back(nullptr);
  const pid_t parent = getpid();
  const pid_t pid = fork();
  if (pid == 0) {
    ExecChild(arguments.data(), parent, fd);
  }
  const int error = errno;
  close(fd);
  if (pid < 0) {
    return absl::UnavailableError(absl::StrCat("cannot start a process: ", std::strerror(error)));
  }
  return std::unique_ptr<Child>(new Child(pid));
}

bool Child::running() {
  exited_ = exited_ || waitpid(pid_, nullptr, WNOHANG) != 0;
  return !exited_;
}

void Child::Kill() {
  if (!std::exchange(exited_, true)) {
    kill(pid_, SIGKILL);
    waitpid(pid_, nullptr, 0);
  }
}

void Child::Terminate(Duration limit) {
  if (!running()) {
    return;
  }
  kill(pid_, SIGTERM);
  for (const Instant deadline = Now() + limit; running() && Now() < deadline;) {
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
  }
  Kill();
}

absl::StatusOr<std::string> FindProgram(const std::string& name) {
  const char* const path = std::getenv("PATH");
  const std::vector<std::string> directories =
      name.find('/') != std::string::npos
          ? std::vector<std::string>{""}
          : absl::StrSplit(path == nullptr ? "" : path, ':', absl::SkipEmpty());
  for (const std::string& directory : directories) {
    const std::string file = directory.empty() ? name : directory + "/" + name;
    if (access(file.c_str(), X_OK) == 0 && !std::filesystem::is_directory(file)) {
      return file;
    }
  }
  return absl::InvalidArgumentError(absl::StrCat("program not found: ", name));
}

}  // namespace lockstep::server::bench
