#include "server/tools/ctl/job/program.h"

#include <spawn.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <string_view>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "server/node/base/text.h"

namespace lockstep::server::ctl {
namespace {

// Linux limits an environment variable, including its name, to this many bytes.
constexpr std::size_t kVariableMax = (128 << 10) - 1;

// Returns this process's environment, with `extra` added or overriding.
std::vector<std::string> EnvironmentWith(const Program::Variables& extra) {
  std::vector<std::string> all;
  for (char** one = environ; *one != nullptr; ++one) {
    const std::string_view text(*one);
    const std::string_view name = text.substr(0, text.find('='));
    if (absl::c_none_of(extra, [name](const auto& variable) { return variable.first == name; })) {
      all.emplace_back(text);
    }
  }
  for (const auto& [name, value] : extra) {
    if (value.find('\0') == std::string::npos && name.size() + value.size() + 2 <= kVariableMax) {
      all.push_back(absl::StrCat(name, "=", value));
    }
  }
  return all;
}

std::vector<char*> Pointers(std::vector<std::string>* strings) {
  std::vector<char*> pointers;
  for (std::string& one : *strings) {
    pointers.push_back(one.data());
  }
  pointers.push_back(nullptr);
  return pointers;
}

// Returns an in-memory file that holds `text`, or -1. Unlike a pipe, it cannot block if the child does not read it.
int MemoryFileWith(std::string_view text) {
  const int file = memfd_create("input", MFD_CLOEXEC);
  while (file >= 0 && !text.empty()) {
    const ssize_t written = write(file, text.data(), text.size());
    if (written < 0) {
      close(file);
      return -1;
    }
    text.remove_prefix(static_cast<std::size_t>(written));
  }
  if (file >= 0) {
    lseek(file, 0, SEEK_SET);
  }
  return file;
}

}  // namespace

absl::StatusOr<Program> Program::Start(const std::vector<std::string>& command,
                                       const Variables& extra,
                                       const std::optional<std::string>& input) {
  std::signal(SIGCHLD, SIG_DFL);  // if it is ignored, exit statuses are discarded
  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  const int file = input ? MemoryFileWith(*input) : -1;
  if (file >= 0) {
    posix_spawn_file_actions_adddup2(&files, file, STDIN_FILENO);
  }
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGDEF);
  sigset_t defaults;
  sigemptyset(&defaults);
  for (const int number : {SIGPIPE, SIGINT, SIGTERM, SIGHUP}) {
    sigaddset(&defaults, number);
  }
  posix_spawnattr_setsigdefault(&attributes, &defaults);

  std::vector<std::string> arguments = command;
  std::vector<std::string> environment = EnvironmentWith(extra);
  pid_t pid = 0;
  const int error = input && file < 0
                        ? errno
                        : posix_spawnp(&pid, command.front().c_str(), &files, &attributes,
                                       Pointers(&arguments).data(), Pointers(&environment).data());
  posix_spawnattr_destroy(&attributes);
  posix_spawn_file_actions_destroy(&files);
  if (file >= 0) {
    close(file);
  }
  if (error != 0) {
    const std::string text =
        absl::StrCat("cannot run ", Quoted(command.front()), ": ", std::strerror(error));
    return error == ENOENT ? absl::NotFoundError(text) : absl::UnavailableError(text);
  }
  return Program(pid);
}

int ShellStatus(int wait_status) {
  return WIFSIGNALED(wait_status) ? 128 + WTERMSIG(wait_status) : WEXITSTATUS(wait_status);
}

int Program::Wait() const {
  int status = 0;
  while (waitpid(pid_, &status, 0) != pid_) {
    if (errno != EINTR) {
      return kProgramNotRun;
    }
  }
  return ShellStatus(status);
}

}  // namespace lockstep::server::ctl
