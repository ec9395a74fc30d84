#include "sim/shell/child.h"

#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/numbers.h"
#include "server/shell/os/descendants.h"
#include "sim/hunt/stopwatch.h"

namespace lockstep::sim {
namespace {

constexpr std::size_t kOutputBytesMax = 1 << 20;
constexpr Duration kTerminationGrace = Seconds(2);
constexpr int kSupervisorPollMs = 5;

void CheckSystemCall(bool succeeded, const char* name) {
  if (!succeeded) {
    throw std::system_error(errno, std::generic_category(), name);
  }
}

std::vector<int> NumbersIn(const char* directory) {
  std::vector<int> numbers;
  std::error_code ignored;
  for (const auto& entry : std::filesystem::directory_iterator(directory, ignored)) {
    if (int number = 0; absl::SimpleAtoi(entry.path().filename().string(), &number)) {
      numbers.push_back(number);
    }
  }
  return numbers;
}

// Returns how many of them were running, apart from `command`.
int TerminateDescendants(pid_t command) {
  const std::vector<server::ProcessEntry> all = server::Descendants();
  server::SignalProcesses(all, SIGTERM);
  server::SignalProcesses(all, SIGCONT);  // a fault may have paused them
  return static_cast<int>(std::ranges::count_if(all, [command](const server::ProcessEntry& each) {
    return !each.zombie && each.id != command;
  }));
}

// Returns an errno.
int SpawnCommand(std::vector<std::string> command, pid_t* process) {
  std::vector<char*> arguments;
  arguments.reserve(command.size() + 1);
  for (std::string& word : command) {
    arguments.push_back(word.data());
  }
  arguments.push_back(nullptr);
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  sigset_t signals;
  sigemptyset(&signals);
  posix_spawnattr_setsigmask(&attributes, &signals);
  sigaddset(&signals, SIGINT);
  sigaddset(&signals, SIGPIPE);
  posix_spawnattr_setsigdefault(&attributes, &signals);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
  return posix_spawnp(process, arguments[0], nullptr, &attributes, arguments.data(), environ);
}

// Returns an errno. `output` is the descriptor that captures the command's output, or -1.
int PrepareSupervisor(const Environment& environment, int socket, int output) {
  // The command stays in our process group, so that it can use the terminal. The group's signals must not end this.
  sigset_t all;
  sigfillset(&all);
  if (sigprocmask(SIG_BLOCK, &all, nullptr) != 0 || prctl(PR_SET_CHILD_SUBREAPER, 1) != 0 ||
      prctl(PR_SET_NAME, "supervisor") != 0) {
    return errno;
  }
  if (output >= 0 && (dup2(open("/dev/null", O_RDONLY | O_CLOEXEC), STDIN_FILENO) < 0 ||
                      dup2(output, STDOUT_FILENO) < 0 || dup2(output, STDERR_FILENO) < 0)) {
    return errno;
  }
  // A copy of a member's socket would keep listening after that member has crashed.
  for (const int descriptor : NumbersIn("/proc/self/fd")) {
    if (descriptor > STDERR_FILENO && descriptor != socket &&
        (output >= 0 || fcntl(descriptor, F_GETFD) == FD_CLOEXEC)) {
      close(descriptor);
    }
  }
  for (const auto& [name, value] : environment) {
    if ((value ? setenv(name.c_str(), value->c_str(), 1) : unsetenv(name.c_str())) != 0) {
      return errno;
    }
  }
  return 0;
}

// Runs in the supervisor. The first byte on `socket` starts the command, and the end of its input stops it.
Child::Exit Supervise(const std::vector<std::string>& command, int socket, int setup_error) {
  Child::Exit exit;
  if (char start = 0; read(socket, &start, 1) != 1) {
    return exit;
  }
  pid_t process = 0;
  exit.exec_error = setup_error != 0 ? setup_error : SpawnCommand(command, &process);
  setpgid(0, 0);  // survives SIGKILL to the group
  bool has_exited = exit.exec_error != 0;
  const auto has_children = [&] {
    int status = 0;
    pid_t reaped = 0;
    while ((reaped = waitpid(-1, &status, WNOHANG)) > 0) {
      if (reaped == process && !std::exchange(has_exited, true)) {
        exit.status = status;
      }
    }
    return reaped == 0;
  };
  pollfd stop{.fd = socket, .events = POLLIN, .revents = 0};
  while (has_children() && !has_exited && poll(&stop, 1, kSupervisorPollMs) <= 0) {
  }
  exit.was_stopped = !has_exited;
  // Only once, so that the commands that a signal handler starts can clean up.
  exit.leftovers = has_children() ? TerminateDescendants(process) : 0;
  for (const Stopwatch watch; has_children(); poll(nullptr, 0, kSupervisorPollMs)) {
    if (watch.Elapsed() > kTerminationGrace) {
      server::SignalProcesses(server::Descendants(), SIGKILL);
    }
  }
  return exit;
}

}  // namespace

Child::Child(const std::vector<std::string>& command, const Environment& environment,
             bool captures) {
  int sockets[2];
  int output[2];
  CheckSystemCall(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sockets) == 0, "socketpair");
  CheckSystemCall(pipe2(output, O_CLOEXEC) == 0, "pipe");
  std::signal(SIGCHLD, SIG_DFL);  // an inherited SIG_IGN would discard the exit status
  supervisor_ = fork();
  CheckSystemCall(supervisor_ >= 0, "fork");
  if (supervisor_ != 0) {
    close(sockets[1]);
    close(output[1]);
    socket_ = sockets[0];
    output_pipe_ = output[0];
    CheckSystemCall(fcntl(output_pipe_, F_SETFL, O_NONBLOCK) == 0, "fcntl");
    return;
  }
  close(sockets[0]);
  const int error = PrepareSupervisor(environment, sockets[1], captures ? output[1] : -1);
  const Exit exit = Supervise(command, sockets[1], error);
  _exit(send(sockets[1], &exit, sizeof(exit), MSG_NOSIGNAL) < 0 ? 1 : 0);
}

Child::~Child() {
  close(socket_);
  close(output_pipe_);
  while (waitpid(supervisor_, nullptr, 0) < 0 && errno == EINTR) {
  }
}

void Child::Start() const { CheckSystemCall(send(socket_, "", 1, MSG_NOSIGNAL) == 1, "send"); }

void Child::Stop() const { shutdown(socket_, SHUT_WR); }

std::optional<Child::Exit> Child::Poll() {
  Exit exit{.status = SIGKILL};  // in case the supervisor itself was killed
  const bool is_running = recv(socket_, &exit, sizeof(exit), MSG_DONTWAIT) < 0 && errno == EAGAIN;
  char buffer[64 << 10];  // the capacity of a pipe
  if (const ssize_t count = read(output_pipe_, buffer, sizeof(buffer)); count > 0) {
    output_.append(buffer, static_cast<std::size_t>(count));
    output_.erase(0, output_.size() > 2 * kOutputBytesMax ? kOutputBytesMax : 0);
  }
  return is_running ? std::nullopt : std::optional(exit);
}

}  // namespace lockstep::sim
