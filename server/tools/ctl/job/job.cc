#include "server/tools/ctl/job/job.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/types.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstddef>
#include <cstring>
#include <iostream>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/status/statusor.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "server/shell/os/descendants.h"
#include "server/shell/os/interrupt.h"
#include "server/tools/ctl/job/program.h"

namespace lockstep::server::ctl {
namespace {

// A message to the supervisor. The end of the stream stops the job.
struct JobControl {
  JobDeadlines deadlines;
  int signal = 0;     // a signal that lockstepctl has received, or 0
  int delivered = 0;  // 1: the terminal has sent it to the job, too
};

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

// The signal that is still to be forwarded. Negative for Ctrl-C, which the terminal sends to the whole
// process group.
std::atomic<int> pending_signal = 0;

void CatchSignalsForJob() {
  struct sigaction action = {};
  action.sa_flags = SA_SIGINFO | SA_RESTART;
  action.sa_sigaction = [](int number, siginfo_t* info, void*) {
    pending_signal = number == SIGINT && info->si_code == SI_KERNEL ? -number : number;
  };
  for (const int number : {SIGINT, SIGTERM, SIGHUP}) {
    sigaction(number, &action, nullptr);
  }
  if (const int earlier = InterruptedBy(); earlier != 0) {
    pending_signal = earlier;
  }
}

bool SendControl(int socket, const JobControl& control) {
  return send(socket, &control, sizeof(control), MSG_NOSIGNAL | MSG_DONTWAIT) > 0;
}

// Returns whether the supervisor has seen the job finish. If not, the supervisor has died.
bool ControlSupervisor(int socket, const std::function<JobDeadlines()>& deadlines,
                       const std::function<void(JobEvent)>& on_event) {
  JobDeadlines sent;
  while (true) {
    const int signal = pending_signal.exchange(0);
    const JobControl control{.deadlines = deadlines(),
                             .signal = std::max(signal, -signal),
                             .delivered = signal < 0 ? 1 : 0};
    if ((signal != 0 || control.deadlines != sent) && SendControl(socket, control)) {
      sent = control.deadlines;
    }
    pollfd readable{.fd = socket, .events = POLLIN, .revents = 0};
    poll(&readable, 1, 20);
    JobEvent event{};
    const ssize_t size = recv(socket, &event, sizeof(event), MSG_DONTWAIT);
    if (size == 0) {
      return false;
    }
    if (size > 0) {
      on_event(event);
      if (event == JobEvent::kFinished) {
        return true;
      }
    }
  }
}

void KillDescendants(const std::vector<ProcessEntry>& except) {
  // Two listings in a row must be clean: a process may fork and exit during one.
  for (int clean = 0; clean < 2;) {
    const std::vector<ProcessEntry> rest = Descendants(except);
    SignalProcesses(rest, SIGKILL);
    const bool dead =
        std::all_of(rest.begin(), rest.end(), [](const ProcessEntry& one) { return one.zombie; });
    clean = dead ? clean + 1 : 0;
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
}

absl::Status CannotSupervise() {
  return absl::UnavailableError(
      absl::StrCat("cannot supervise the command: ", std::strerror(errno)));
}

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
  const absl::StatusOr<Program> command =
      Program::Start({arguments.begin() + 1, arguments.end()}, {}, std::nullopt);
  if (!command.ok()) {
    std::cerr << "lockstepctl: " << command.status().message() << "\n";
    return absl::IsNotFound(command.status()) ? kProgramNotFound : kProgramNotRun;
  }
  setsid();  // out of reach of Ctrl-Z and of signals to the process group
  return Supervisor(socket, first.deadlines, command->pid(), self->session).Run();
}

absl::StatusOr<int> RunJob(const std::vector<std::string>& command,
                           const Program::Variables& variables,
                           const std::function<JobDeadlines()>& deadlines,
                           const std::function<void(JobEvent)>& on_event) {
  if (!ThisProcess()) {
    return absl::UnavailableError("cannot track the command's processes: mount /proc");
  }
  // lockstepctl inherits the children of a shell that execs it. They are not part of the job.
  const std::vector<ProcessEntry> inherited = Descendants();
  int sockets[2];
  if (prctl(PR_SET_CHILD_SUBREAPER, 1) != 0 ||
      socketpair(AF_UNIX, SOCK_SEQPACKET, 0, sockets) != 0) {
    return CannotSupervise();
  }
  const auto close_ours = absl::MakeCleanup([&sockets] { close(sockets[0]); });
  auto close_theirs = absl::MakeCleanup([&sockets] { close(sockets[1]); });
  if (fcntl(sockets[0], F_SETFD, FD_CLOEXEC) != 0 ||
      !SendControl(sockets[0], {.deadlines = deadlines()})) {
    return CannotSupervise();
  }
  std::vector<std::string> arguments = {"/proc/self/exe", kSupervisorArgument,
                                        std::to_string(sockets[1])};
  arguments.insert(arguments.end(), command.begin(), command.end());
  CatchSignalsForJob();
  const absl::StatusOr<Program> supervisor = Program::Start(arguments, variables, std::nullopt);
  std::move(close_theirs).Invoke();
  if (!supervisor.ok()) {
    return absl::UnavailableError(supervisor.status().message());
  }
  const bool finished = ControlSupervisor(sockets[0], deadlines, on_event);
  const int status = supervisor->Wait();
  if (!finished) {
    KillDescendants(inherited);
  }
  return status;
}

}  // namespace lockstep::server::ctl
