#include "server/tools/ctl/job/supervisor.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <iostream>
#include <memory>
#include <optional>

#include "absl/status/statusor.h"
#include "absl/strings/numbers.h"
#include "server/tools/ctl/job/process_tree.h"
#include "server/tools/ctl/job/program.h"

namespace lockstep::server::ctl {
namespace {

class Supervisor {
 public:
  Supervisor(int socket, const JobDeadlines& deadlines, pid_t command, pid_t session)
      : socket_(socket), command_(command), session_(session), deadlines_(deadlines) {}

  int Run() {
    while (Reap()) {
      ReceiveControls();
      EnforceDeadlines();
      if (!status_ || terminated_) {
        continue;
      }
      if (interrupted_) {
        // The background processes of a shell ignore SIGINT.
        if (!sent_sigterm_) {
          Signal(SIGTERM);
        }
      } else if (OnlyDaemonsRemain()) {
        break;
      }
    }
    Report(JobEvent::kFinished);
    return status_.value_or(kProgramNotRun);
  }

 private:
  using Clock = std::chrono::steady_clock;

  // Reaps exited children. Returns false if no descendant is left.
  bool Reap() {
    int status = 0;
    pid_t child = 0;
    while ((child = waitpid(-1, &status, WNOHANG)) > 0) {
      if (child == command_ && !status_) {
        status_ = ShellStatus(status);
        interrupted_ = interrupted_ || WIFSIGNALED(status);
      }
    }
    return child == 0;
  }

  // Waits for up to 10 ms.
  void ReceiveControls() {
    pollfd readable{.fd = abandoned_ ? -1 : socket_, .events = POLLIN, .revents = 0};
    poll(&readable, 1, 10);
    JobControl control;
    ssize_t size = 0;
    while ((size = recv(socket_, &control, sizeof(control), MSG_DONTWAIT)) > 0) {
      if (!terminated_) {
        deadlines_ = control.deadlines;
      }
      interrupted_ = interrupted_ || control.signal != 0;
      if (control.signal != 0 && control.delivered == 0) {
        Signal(control.signal);
      }
    }
    abandoned_ = abandoned_ || size == 0 || errno != EAGAIN;
  }

  void EnforceDeadlines() {
    const Clock::time_point now = Clock::now();
    if (!terminated_ && (abandoned_ || now >= deadlines_.terminate)) {
      terminated_ = true;
      Signal(SIGTERM);
      Report(JobEvent::kTerminated);
    }
    // Repeated, since a process may fork between the listing and the signal.
    if (now >= deadlines_.kill) {
      SignalProcesses(Descendants(), SIGKILL);
    }
  }

  // A process in a session of its own (ssh-agent, a restarted service) is meant to outlive a command
  // that exits normally. Waiting for it would hold the lock forever.
  bool OnlyDaemonsRemain() {
    if (Clock::now() < next_listing_) {
      return false;
    }
    next_listing_ = Clock::now() + std::chrono::milliseconds(500);
    if (++listings_ == 3) {
      Report(JobEvent::kLingering);
    }
    const std::vector<ProcessEntry> rest = Descendants();
    return !rest.empty() && std::none_of(rest.begin(), rest.end(), [this](const ProcessEntry& one) {
      return one.session == session_;
    });
  }

  void Signal(int signal) {
    const std::vector<ProcessEntry> all = Descendants();
    SignalProcesses(all, signal);
    if (Clock::now() < deadlines_.kill) {
      SignalProcesses(all, SIGCONT);  // a suspended process handles no signal
    }
    sent_sigterm_ = sent_sigterm_ || signal == SIGTERM;
  }

  // Fails only if lockstepctl is gone, which ReceiveControls() notices.
  void Report(JobEvent event) const { send(socket_, &event, sizeof(event), MSG_NOSIGNAL); }

  const int socket_;
  const pid_t command_;
  const pid_t session_;  // the session that the command started in
  JobDeadlines deadlines_;
  std::optional<int> status_;  // the command's exit status
  bool abandoned_ = false;     // lockstepctl is gone
  bool terminated_ = false;
  bool interrupted_ = false;
  bool sent_sigterm_ = false;
  Clock::time_point next_listing_;
  int listings_ = 0;
};

}  // namespace

int SuperviseJob(const std::vector<std::string>& arguments) {
  for (const int number : {SIGINT, SIGTERM, SIGHUP}) {
    std::signal(number, SIG_IGN);  // lockstepctl forwards them
  }
  prctl(PR_SET_NAME, "lockstep-job");
  const std::optional<ProcessEntry> self = ThisProcess();
  int socket = -1;
  JobControl first;
  if (!self || arguments.size() < 2 || !absl::SimpleAtoi(arguments.front(), &socket) ||
      fcntl(socket, F_SETFD, FD_CLOEXEC) != 0 || prctl(PR_SET_CHILD_SUBREAPER, 1) != 0 ||
      recv(socket, &first, sizeof(first), MSG_DONTWAIT) != static_cast<ssize_t>(sizeof(first))) {
    std::cerr << "lockstepctl: " << kSupervisorArgument << " is internal; use lock or elect\n";
    return kProgramNotRun;
  }
  if (std::chrono::steady_clock::now() >= first.deadlines.kill) {
    std::cerr
        << "lockstepctl: the command could not be started within the lease's TTL; raise --ttl\n";
    return kProgramNotRun;
  }
  const absl::StatusOr<std::unique_ptr<Program>> command =
      Program::Start({arguments.begin() + 1, arguments.end()}, {}, std::nullopt);
  if (!command.ok()) {
    std::cerr << "lockstepctl: " << command.status().message() << "\n";
    return absl::IsNotFound(command.status()) ? kProgramNotFound : kProgramNotRun;
  }
  setsid();  // out of reach of Ctrl-Z and of signals to the process group
  return Supervisor(socket, first.deadlines, (*command)->pid(), self->session).Run();
}

}  // namespace lockstep::server::ctl
