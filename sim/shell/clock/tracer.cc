#include "sim/shell/clock/tracer.h"

#include <sys/syscall.h>
#include <sys/wait.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <cstring>
#include <map>
#include <stdexcept>

#include "absl/strings/str_cat.h"
#include "server/shell/os/listener.h"
#include "sim/shell/clock/call_log.h"
#include "sim/shell/clock/interceptor.h"
#include "sim/shell/clock/root_process.h"
#include "sim/shell/clock/thread_table.h"
#include "sim/shell/clock/timekeeper.h"
#include "sim/shell/clock/tracer_signals.h"

namespace lockstep::sim {
namespace {

using State = TracedThread::State;

// 2026-01-01. A date in the future would make build tools discard their caches.
constexpr Duration kFixedDate = Seconds(1'767'225'600);

Duration RealDate() {
  return {std::chrono::nanoseconds(std::chrono::system_clock::now().time_since_epoch()).count()};
}

class Tracer {
 public:
  explicit Tracer(const TraceOptions& options)
      : options_(options),
        schedule_(options.schedule),
        clock_(options.schedule ? kFixedDate : RealDate()),
        machine_(clock_, options.schedule),
        sockets_(options.schedule.has_value()),
        root_(StartRoot(options)) {
    threads_.Add(Tracee(root_, root_), /*is_command=*/false);
    server::RaiseOpenFilesLimit(1 << 16);
    CatchTracerSignals();
  }

  TraceResult Run() {
    const std::function<bool()> handle_pending_event = [this] {
      return defers_exits_ ? HandleEventOtherThanProcessExit() : HandleEvent(WNOHANG);
    };
    while (const TracedThread* const root = threads_.Find(root_)) {
      while (const int signal = TakeSignalForRoot()) {
        root->tracee.Signal(signal);
        quiescence_.MayWake(Wakes::kAnybody);
      }
      if (TakeWatchdogAlarm()) {
        timekeeper_.CountSpinning();
      }
      if (threads_.has_busy()) {
        HandleEvent(0);
      } else if (quiescence_.Holds(handle_pending_event)) {
        TakeNextStep(/*may_jump=*/root->state != State::kStopped);
      }
    }
    if (!has_started_) {
      throw std::runtime_error(absl::StrCat("cannot start a process with a seccomp filter: ",
                                            std::strerror(WEXITSTATUS(result_.status))));
    }
    result_.deadlock = timekeeper_.deadlock();
    result_.absent_server = peers_.AbsentServer();
    return std::move(result_);
  }

 private:
  // ---- Turns

  // REQUIRES: all threads are asleep or stopped.
  void TakeNextStep(bool may_jump) {
    if (const std::optional<Waker> waker = std::exchange(waker_, std::nullopt)) {
      if (TracedThread* const thread = threads_.Find(waker->id)) {
        Resume(*thread, waker->signal);
        threads_.SetState(*thread,
                          State::kInCall);  // also with a signal, so that no wait takes its exit
        quiescence_.MayWake(Wakes::kAnybody);
        defers_exits_ = true;
      }
      return;
    }
    if (defers_exits_ && HandleEvent(WNOHANG)) {
      return;
    }
    defers_exits_ = false;
    AdmitArrivals();
    if (!timekeeper_.WakeOneThatIsDue() && !ResumeNext() && !(may_jump && timekeeper_.Jump())) {
      HandleEvent(0);  // such as SIGCONT after Ctrl-Z
    }
  }

  // Continues with a new call, or with a signal. If that makes several descriptors ready, a thread in epoll_wait() would wake at
  // the first, and see as many as the kernel's scheduler allows. So with a schedule, such threads leave their calls before,
  // and repeat them in their turn.
  void Proceed(TracedThread& thread, int signal = 0) {
    if (!schedule_.has_value() || waker_.has_value() || !MayReadySeveral(thread, signal)) {
      return Resume(thread, signal);
    }
    waker_ = {thread.tracee.id(), signal};
    threads_.SetState(thread, State::kReady);
    for (TracedThread& other : threads_.all()) {
      if (other.state == State::kInCall && other.traits.multiplexes) {
        threads_.SetState(other, State::kBusy);
        other.tracee.Request(PTRACE_INTERRUPT);
      }
    }
  }

  // Continues from any stop. `signal` is delivered.
  void Resume(TracedThread& thread, int signal = 0) {
    const bool may_sleep = thread.is_in_call && thread.traits.may_block;
    threads_.SetState(thread, may_sleep ? State::kInCall : State::kBusy);
    if (may_sleep) {
      quiescence_.MayWake(thread);
      quiescence_.ExpectActivity();
    }
    thread.tracee.Request(thread.is_in_call ? PTRACE_SYSCALL : PTRACE_CONT, 0, signal);
  }

  // Threads that one call has woken stop in any order. So with a schedule, nothing counts until all have stopped.
  void Arrive(TracedThread& thread, std::optional<std::int64_t> result) {
    thread.arrival = {result};
    thread.is_unsure = false;
    schedule_.has_value() ? threads_.SetState(thread, State::kReady) : Admit(thread);
  }

  void Admit(TracedThread& thread) {
    const std::optional<std::int64_t> result = std::exchange(thread.arrival, std::nullopt)->result;
    result.has_value() ? EndCall(thread, *result) : MakeReady(thread);
  }

  void AdmitArrivals() {
    for (TracedThread& thread : threads_.all()) {
      if (thread.arrival.has_value()) {
        Admit(thread);
      }
    }
  }

  // The thread is about to run its own code.
  void MakeReady(TracedThread& thread, bool must_yield = false) {
    if (!schedule_.has_value()) {
      return Resume(thread);
    }
    threads_.SetState(thread, State::kReady);
    thread.delayed_until = {};
    if (thread.is_command) {
      schedule_->OnReady(thread, clock_.now(), must_yield);
    }
  }

  bool ResumeNext() {
    TracedThread* const next = schedule_ ? schedule_->Next(threads_.all(), clock_.now()) : nullptr;
    if (next != nullptr) {
      Resume(*next);
    }
    return next != nullptr;
  }

  // ---- Events

  // Returns false if there is none.
  bool HandleEvent(int wait_flags, pid_t of = -1) {
    int status = 0;
    const pid_t id = waitpid(of, &status, __WALL | wait_flags);
    if (id <= 0) {
      return false;
    }
    if (!WIFSTOPPED(status)) {
      OnExit(id, status);
    } else if (TracedThread* const thread = threads_.Find(id)) {
      OnStop(*thread, status);
    } else {
      unannounced_[id] = status;  // its creator's event comes later
    }
    return true;
  }

  // The parent of a process gets SIGCHLD when the tracer takes its exit, and the kernel gives that to a thread which is not
  // stopped. So that must wait until all are at rest. The exits of other threads cannot, since execve() waits for them.
  bool HandleEventOtherThanProcessExit() {
    if (siginfo_t stop{};
        waitid(P_ALL, 0, &stop, WSTOPPED | WNOHANG | WNOWAIT | __WALL) == 0 && stop.si_pid != 0) {
      return HandleEvent(WNOHANG, stop.si_pid);
    }
    return std::ranges::any_of(threads_.all(), [this](const TracedThread& thread) {
      return thread.tracee.id() != thread.tracee.process() &&
             HandleEvent(WNOHANG, thread.tracee.id());
    });
  }

  void OnExit(pid_t id, int status) {
    result_.status = id == root_ ? status : result_.status;
    if (!threads_.Remove(id)) {
      unannounced_.erase(id);
    }
    timers_.OnExit(id);
    quiescence_.MayWake(Wakes::kAnybody);
  }

  void OnStop(TracedThread& thread, int status) {
    const int signal = WSTOPSIG(status);
    switch (status >> 16) {
      case PTRACE_EVENT_SECCOMP:
        if (const Answer answer = interceptor_.Enter(thread)) {
          return EndCall(thread, *answer);
        }
        return Proceed(thread);
      case PTRACE_EVENT_CLONE:
      case PTRACE_EVENT_FORK:
      case PTRACE_EVENT_VFORK:
        thread.has_vforked = status >> 16 == PTRACE_EVENT_VFORK;
        OnClone(thread, thread.tracee.EventMessage());
        return Resume(thread);
      case PTRACE_EVENT_EXEC:
        return OnExec(thread.tracee.id(), thread.tracee.EventMessage());
      case PTRACE_EVENT_STOP:
        if (signal == SIGTRAP) {  // it is new, has got SIGCONT, or was interrupted too late
          return Arrive(thread, std::nullopt);
        }
        threads_.SetState(thread, State::kStopped);
        thread.tracee.Request(PTRACE_LISTEN);
        return quiescence_.MayWake(Wakes::kAnybody);
      default:
        if (signal == (SIGTRAP | 0x80)) {
          const std::int64_t result = interceptor_.Leave(thread);
          return thread.traits.is_quiet() ? EndCall(thread, result) : Arrive(thread, result);
        }
        if (signal == SIGSEGV && machine_.EmulateTimeStampCounter(thread.tracee)) {
          return CountCall(thread, /*has_result=*/false, /*is_quiet=*/true);
        }
        return Proceed(thread, signal);
    }
  }

  void OnClone(const TracedThread& parent, pid_t id) {
    if (siginfo_t exit{}; waitid(P_PID, id, &exit, WEXITED | WNOHANG | WNOWAIT | __WALL) != 0) {
      return;  // it was killed, and that has been reported
    }
    const bool is_thread = syscall(SYS_tgkill, parent.tracee.process(), id, 0) == 0;
    TracedThread& child =
        threads_.Add(Tracee(id, is_thread ? parent.tracee.process() : id), parent.is_command);
    if (const auto first_stop = unannounced_.extract(id)) {
      OnStop(child, first_stop.mapped());
    }
  }

  // The thread that has called execve() now has the ID of its process.
  void OnExec(pid_t process, pid_t former_id) {
    threads_.Promote(former_id, process);
    TracedThread& thread = *threads_.Find(process);
    thread.has_executed = true;
    thread.is_command = process != root_;
    has_started_ = true;
    timers_.OnExec(process);
    Resume(thread);
  }

  // ---- The end of a call

  // The result of a quiet call has no influence, since it is known only if calls are logged.
  void EndCall(TracedThread& thread, std::int64_t result) {
    const long number = thread.call.number();
    if (options_.logs_calls && thread.is_command) {
      LogCall(thread.tracee, thread.call, result, &result_.calls);
    }
    if (number == SYS_rt_sigreturn) {
      return Resume(thread);
    }
    const bool is_quiet = thread.traits.is_quiet() && !thread.only_polls;
    const bool asks_for_children = number == SYS_wait4 && (thread.call[2] & WNOHANG) != 0;
    thread.only_polls = !is_quiet && (((thread.only_polls || asks_for_children) && result == 0) ||
                                      (result == -EAGAIN && number != SYS_futex));
    CountCall(thread, !is_quiet && result > 0 && number != SYS_futex, is_quiet);
  }

  void CountCall(TracedThread& thread, bool has_result, bool is_quiet) {
    const bool yields = !is_quiet && thread.call.number() == SYS_sched_yield;
    if (yields) {
      clock_.NoteYield();
    }
    const bool ends_slice =
        thread.is_command && timekeeper_.CountCall(thread, has_result, is_quiet);
    is_quiet && !ends_slice ? Resume(thread) : MakeReady(thread, yields || ends_slice);
  }

  const TraceOptions& options_;
  std::optional<Schedule> schedule_;
  ThreadTable threads_;
  SharedClock clock_;
  VirtualMachine machine_;
  Timers timers_{clock_};
  Sockets sockets_;
  OutsidePeers peers_{threads_, schedule_.has_value()};
  const pid_t root_;
  Quiescence quiescence_{threads_.all(), [this] { sockets_.Flush(); }};
  CallEffects effects_{quiescence_, root_};
  Timekeeper timekeeper_{clock_, timers_, threads_, quiescence_, schedule_.has_value()};
  const Interceptor interceptor_{.clock = clock_,
                                 .machine = machine_,
                                 .timers = timers_,
                                 .sockets = sockets_,
                                 .peers = peers_,
                                 .effects = effects_,
                                 .schedule = schedule_ ? &*schedule_ : nullptr,
                                 .needs_all_results = options_.logs_calls};

  std::map<pid_t, int> unannounced_;  // the first stops of new threads
  struct Waker {
    pid_t id;
    int signal;
  };
  std::optional<Waker> waker_;  // waits in Proceed()
  bool defers_exits_ = false;   // since it has continued
  bool has_started_ = false;
  TraceResult result_;
};

}  // namespace

TraceResult RunTracer(const TraceOptions& options) { return Tracer(options).Run(); }

}  // namespace lockstep::sim
