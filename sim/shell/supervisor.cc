#include "sim/shell/supervisor.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <set>
#include <system_error>
#include <utility>

#include "absl/strings/numbers.h"
#include "sim/hunt/stopwatch.h"
#include "sim/shell/os/process_image.h"

namespace lockstep::sim {
namespace {

constexpr Duration kTerminationGrace = Seconds(2);
constexpr int kTerminationPollMs = 5;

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

// Returns an errno.
int PrepareSupervisor(const Environment& environment, int socket, std::array<int, 2> outputs) {
  // The command stays in our process group, so that it can use the terminal. The group's signals must not end this.
  sigset_t all;
  sigfillset(&all);
  if (sigprocmask(SIG_BLOCK, &all, nullptr) != 0 || prctl(PR_SET_CHILD_SUBREAPER, 1) != 0 ||
      prctl(PR_SET_NAME, "supervisor") != 0) {
    return errno;
  }
  const bool redirects = outputs[0] >= 0;
  if (redirects && (dup2(open("/dev/null", O_RDONLY | O_CLOEXEC), STDIN_FILENO) < 0 ||
                    dup2(outputs[0], STDOUT_FILENO) < 0 || dup2(outputs[1], STDERR_FILENO) < 0)) {
    return errno;
  }
  // A copy of a member's socket would keep listening after that member has crashed.
  for (const int descriptor : NumbersIn("/proc/self/fd")) {
    if (descriptor > STDERR_FILENO && descriptor != socket &&
        (redirects || fcntl(descriptor, F_GETFD) == FD_CLOEXEC)) {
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

class Supervisor {
 public:
  explicit Supervisor(int socket) : socket_(socket) {}

  CommandExit Run(const std::vector<std::string>& command, int setup_error) {
    if (!ReadOrder().has_value()) {
      return exit_;
    }
    sigset_t exits;
    sigemptyset(&exits);
    sigaddset(&exits, SIGCHLD);
    const Descriptor signals(signalfd(-1, &exits, SFD_CLOEXEC | SFD_NONBLOCK));
    exit_.exec_error = setup_error != 0 ? setup_error
                       : !signals.is_open()
                           ? errno
                           : ProcessImage::OfCommand(command).Spawn(group_, &command_);
    setpgid(0, 0);  // survives SIGKILL to the group
    while (!has_exited_ && exit_.exec_error == 0 && !exit_.was_stopped) {
      std::array<pollfd, 2> events = {{{signals.get(), POLLIN, 0}, {socket_, POLLIN, 0}}};
      poll(events.data(), events.size(), -1);
      for (signalfd_siginfo taken{}; read(signals.get(), &taken, sizeof(taken)) > 0;) {
      }
      Reap();
      if (!has_exited_ && events[1].revents != 0) {
        Obey(ReadOrder());
      }
    }
    EndDescendants();
    return exit_;
  }

 private:
  struct Killed {
    ProcessImage image;
    bool was_command;
  };

  std::optional<SupervisorOrder> ReadOrder() const {
    SupervisorOrder order;
    return recv(socket_, &order, sizeof(order), MSG_WAITALL) == sizeof(order) ? std::optional(order)
                                                                              : std::nullopt;
  }

  void Obey(const std::optional<SupervisorOrder>& order) {
    if (!order.has_value()) {
      exit_.was_stopped = true;
    } else if (order->kind == SupervisorOrder::Kind::kKill) {
      Kill(order->process);
    } else if (const auto killed = killed_.extract(order->process.id)) {
      pid_t restarted = 0;
      // In a PID namespace, the group has no ID.
      exit_.exec_error = killed.mapped().image.Spawn(group_ != 0 ? group_ : getpgrp(), &restarted);
      if (killed.mapped().was_command) {
        command_ = restarted;
      } else {
        restarted_.insert(restarted);
      }
    }
  }

  void Kill(const server::ProcessEntry& process) {
    if (std::optional<ProcessImage> image = ProcessImage::OfProcess(process.id)) {
      const bool is_command = process.id == command_;
      killed_.emplace(process.id, Killed{*std::move(image), is_command});
      command_ = is_command ? 0 : command_;
      restarted_.erase(process.id);
      server::SignalProcesses({process}, SIGKILL);
    }
  }

  // Returns whether a child is left.
  bool Reap() {
    int status = 0;
    pid_t reaped = 0;
    while ((reaped = waitpid(-1, &status, WNOHANG)) > 0) {
      if (reaped == command_ && !std::exchange(has_exited_, true)) {
        exit_.status = status;
      } else if (restarted_.erase(reaped) != 0 && status != 0) {
        exit_.restarted_status = status;
      }
    }
    return reaped == 0;
  }

  void EndDescendants() {
    restarted_.clear();
    if (!Reap()) {
      return;
    }
    // Only once, so that the commands that a signal handler starts can clean up.
    const std::vector<server::ProcessEntry> all = server::Descendants();
    server::SignalProcesses(all, SIGTERM);
    server::SignalProcesses(all, SIGCONT);  // a fault may have paused them
    exit_.leftovers =
        static_cast<int>(std::ranges::count_if(all, [this](const server::ProcessEntry& each) {
          return !each.zombie && each.id != command_;
        }));
    for (const Stopwatch watch; Reap(); poll(nullptr, 0, kTerminationPollMs)) {
      if (watch.Elapsed() > kTerminationGrace) {
        server::SignalProcesses(server::Descendants(), SIGKILL);
      }
    }
  }

  const int socket_;
  const pid_t group_ = getpgrp();
  pid_t command_ = 0;  // 0 while it is killed
  bool has_exited_ = false;
  std::map<pid_t, Killed> killed_;
  std::set<pid_t> restarted_;  // apart from the command
  CommandExit exit_{.status = SIGKILL};
};

}  // namespace

void Supervise(const std::vector<std::string>& command, const Environment& environment, int socket,
               std::array<int, 2> outputs) {
  const int error = PrepareSupervisor(environment, socket, outputs);
  const CommandExit exit = Supervisor(socket).Run(command, error);
  _exit(send(socket, &exit, sizeof(exit), MSG_NOSIGNAL) < 0 ? 1 : 0);
}

}  // namespace lockstep::sim
