#include "server/tools/ctl/job/job.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstring>
#include <memory>
#include <optional>
#include <thread>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "server/shell/os/interrupt.h"
#include "server/tools/ctl/job/process_tree.h"

namespace lockstep::server::ctl {
namespace {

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
  const absl::StatusOr<std::unique_ptr<Program>> supervisor =
      Program::Start(arguments, variables, std::nullopt);
  std::move(close_theirs).Invoke();
  if (!supervisor.ok()) {
    return absl::UnavailableError(supervisor.status().message());
  }
  const bool finished = ControlSupervisor(sockets[0], deadlines, on_event);
  const int status = (*supervisor)->Wait();
  if (!finished) {
    KillDescendants(inherited);
  }
  return status;
}

}  // namespace lockstep::server::ctl
