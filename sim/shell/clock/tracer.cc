#include "sim/shell/clock/tracer.h"

#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/wait.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <cstring>
#include <map>
#include <set>
#include <stdexcept>

#include "absl/strings/str_cat.h"
#include "server/shell/os/listener.h"
#include "sim/shell/clock/call_effects.h"
#include "sim/shell/clock/call_log.h"
#include "sim/shell/clock/quiescence.h"
#include "sim/shell/clock/root_process.h"
#include "sim/shell/clock/schedule.h"
#include "sim/shell/clock/sockets.h"
#include "sim/shell/clock/stalls.h"
#include "sim/shell/clock/timers.h"
#include "sim/shell/clock/virtual_machine.h"

namespace lockstep::sim {
namespace {

using State = TracedThread::State;

// 2026-01-01. A date in the future would make build tools discard their caches.
constexpr Duration kFixedDate = Seconds(1'767'225'600);
constexpr std::uint64_t kCallsPerTimeSlice = 1000;
constexpr Duration kWatchdogInterval = Milliseconds(50);  // of real time
// Of processor time without a system call: then the clock follows it, or a run with a schedule is given up.
constexpr Duration kSpinningNoticed = Seconds(1);
constexpr Duration kSpinningMax = Seconds(10);
constexpr Duration kDeadlockAfter = Seconds(60);

volatile sig_atomic_t has_watchdog_alarm = 0;
volatile sig_atomic_t has_termination_request = 0;

void CatchTracerSignals() {
  struct sigaction action = {};
  action.sa_handler = [](int signal) {
    (signal == SIGALRM ? has_watchdog_alarm : has_termination_request) = 1;
  };
  sigaction(SIGALRM, &action, nullptr);
  sigaction(SIGTERM, &action, nullptr);
  std::signal(SIGINT, SIG_IGN);
  sigset_t blocked;
  sigemptyset(&blocked);
  sigaddset(&blocked, SIGCHLD);
  sigprocmask(SIG_SETMASK, &blocked, nullptr);
  const itimerval timer{ToTimeval(kWatchdogInterval), ToTimeval(kWatchdogInterval)};
  setitimer(ITIMER_REAL, &timer, nullptr);
  prctl(PR_SET_TIMERSLACK, 1);
}

// Traced threads may not read the counter, and a switch to a thread that may is slower. If a library of this process
// reads it, that is allowed again.
void ForbidTimeStampCounter() {
  struct sigaction action = {};
  action.sa_handler = [](int) { prctl(PR_SET_TSC, PR_TSC_ENABLE); };
  action.sa_flags = SA_RESETHAND;
  sigaction(SIGSEGV, &action, nullptr);
  prctl(PR_SET_TSC, PR_TSC_SIGSEGV);
}

Duration RealDate() {
  return {std::chrono::nanoseconds(std::chrono::system_clock::now().time_since_epoch()).count()};
}

pid_t EventMessage(pid_t id) {
  unsigned long message = 0;
  ptrace(PTRACE_GETEVENTMSG, id, nullptr, &message);
  return static_cast<pid_t>(message);
}

bool IsEpollWait(const SystemCall& call) {
  return call.number() == SYS_epoll_wait || call.number() == SYS_epoll_pwait ||
         call.number() == SYS_epoll_pwait2;
}

class Tracer {
 public:
  explicit Tracer(const TraceOptions& options)
      : options_(options),
        clock_(options.schedule ? kFixedDate : RealDate()),
        machine_(clock_, options.schedule),
        sockets_(options.schedule.has_value(), [this](pid_t id) { return known_.contains(id); }),
        root_(StartRoot(options)) {
    if (options.schedule.has_value()) {
      schedule_.emplace(*options.schedule);
    }
    Add(Tracee(root_, root_), /*is_command=*/false);
    server::RaiseOpenFilesLimit(1 << 16);
    CatchTracerSignals();
    ForbidTimeStampCounter();
  }

  TraceResult Run() {
    const std::function<bool()> handle_pending_event = [this] { return HandleEvent(WNOHANG); };
    while (by_id_.contains(root_)) {
      HandleSignals();
      if (busy_ > 0) {
        HandleEvent(0);
        continue;
      }
      if (std::exchange(has_sent_packets_, false)) {
        sockets_.Flush();
      }
      if (!quiescence_.Holds(handle_pending_event)) {
        continue;
      }
      AdmitArrivals();
      if (!WakeOneThatIsDue() && !ResumeNext()) {
        Jump();
      }
    }
    if (!has_started_) {
      throw std::runtime_error(absl::StrCat("cannot start a process with a seccomp filter: ",
                                            std::strerror(WEXITSTATUS(result_.status))));
    }
    return std::move(result_);
  }

 private:
  // ---- Threads

  TracedThread& Add(Tracee tracee, bool is_command) {
    known_.insert(tracee.process());
    ++busy_;
    threads_.push_back({.tracee = std::move(tracee), .is_command = is_command});
    by_id_[threads_.back().tracee.id()] = std::prev(threads_.end());
    return threads_.back();
  }

  void Remove(pid_t id) {
    if (const auto entry = by_id_.extract(id)) {
      SetState(*entry.mapped(), State::kStopped);
      threads_.erase(entry.mapped());
    }
  }

  void SetState(TracedThread& thread, State state) {
    busy_ += (state == State::kBusy ? 1 : 0) - (thread.state == State::kBusy ? 1 : 0);
    thread.state = state;
  }

  // Continues from any stop. `signal` is delivered.
  void Resume(TracedThread& thread, int signal = 0) {
    const bool may_sleep = thread.is_in_call && thread.traits.may_block;
    SetState(thread, may_sleep ? State::kInCall : State::kBusy);
    if (may_sleep) {
      quiescence_.MayWake(thread);
      quiescence_.ExpectActivity();
    }
    ptrace(thread.is_in_call ? PTRACE_SYSCALL : PTRACE_CONT, thread.tracee.id(), nullptr, signal);
  }

  // Threads that one call has woken stop in any order. So with a schedule, nothing counts until all have stopped.
  void Arrive(TracedThread& thread, std::optional<std::int64_t> result) {
    thread.arrival = {result};
    thread.is_unsure = false;
    schedule_.has_value() ? SetState(thread, State::kReady) : Admit(thread);
  }

  void Admit(TracedThread& thread) {
    const std::optional<std::int64_t> result = std::exchange(thread.arrival, std::nullopt)->result;
    result.has_value() ? EndCall(thread, *result) : MakeReady(thread);
  }

  void AdmitArrivals() {
    for (TracedThread& thread : threads_) {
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
    SetState(thread, State::kReady);
    thread.delayed_until = {};
    if (thread.is_command) {
      schedule_->OnReady(thread, clock_.now(), must_yield);
    }
  }

  bool ResumeNext() {
    TracedThread* const next = schedule_ ? schedule_->Next(threads_, clock_.now()) : nullptr;
    if (next != nullptr) {
      Resume(*next);
    }
    return next != nullptr;
  }

  // ---- Events

  // Returns false if there is none.
  bool HandleEvent(int wait_flags) {
    int status = 0;
    const pid_t id = waitpid(-1, &status, __WALL | wait_flags);
    if (id <= 0) {
      return false;
    }
    if (!WIFSTOPPED(status)) {
      OnExit(id, status);
    } else if (const auto found = by_id_.find(id); found != by_id_.end()) {
      OnStop(*found->second, status);
    } else {
      unannounced_[id] = status;  // its creator's event comes later
    }
    return true;
  }

  void OnExit(pid_t id, int status) {
    result_.status = id == root_ ? status : result_.status;
    if (!by_id_.contains(id)) {
      unannounced_.erase(id);
    }
    Remove(id);
    timers_.OnExit(id);
    MayWake(Wakes::kAnybody);
  }

  void OnStop(TracedThread& thread, int status) {
    const int signal = WSTOPSIG(status);
    switch (status >> 16) {
      case PTRACE_EVENT_SECCOMP:
        return EnterCall(thread);
      case PTRACE_EVENT_CLONE:
      case PTRACE_EVENT_FORK:
      case PTRACE_EVENT_VFORK:
        thread.has_vforked = status >> 16 == PTRACE_EVENT_VFORK;
        OnClone(thread, EventMessage(thread.tracee.id()));
        return Resume(thread);
      case PTRACE_EVENT_EXEC:
        return OnExec(thread.tracee.id());
      case PTRACE_EVENT_STOP:
        if (signal == SIGTRAP) {  // it is new, has got SIGCONT, or was interrupted too late
          return Arrive(thread, std::nullopt);
        }
        SetState(thread, State::kStopped);
        ptrace(PTRACE_LISTEN, thread.tracee.id(), nullptr, nullptr);
        return MayWake(Wakes::kAnybody);
      default:
        if (signal == (SIGTRAP | 0x80)) {
          return LeaveCall(thread);
        }
        if (signal == SIGSEGV && machine_.EmulateTimeStampCounter(thread.tracee)) {
          return CountCall(thread, /*has_result=*/false, /*is_quiet=*/true);
        }
        return Resume(thread, signal);
    }
  }

  void OnClone(const TracedThread& parent, pid_t id) {
    if (siginfo_t exit{}; waitid(P_PID, id, &exit, WEXITED | WNOHANG | WNOWAIT | __WALL) != 0) {
      return;  // it was killed, and that has been reported
    }
    const bool is_thread = syscall(SYS_tgkill, parent.tracee.process(), id, 0) == 0;
    TracedThread& child =
        Add(Tracee(id, is_thread ? parent.tracee.process() : id), parent.is_command);
    if (const auto first_stop = unannounced_.extract(id)) {
      OnStop(child, first_stop.mapped());
    }
  }

  // The thread that has called execve() now has the ID of its process.
  void OnExec(pid_t process) {
    const pid_t former = EventMessage(process);
    if (former != process && by_id_.contains(former)) {
      Remove(process);
      by_id_[process] = by_id_.extract(former).mapped();
      by_id_[process]->tracee = Tracee(process, process);
    }
    TracedThread& thread = *by_id_.at(process);
    thread.has_executed = true;
    thread.is_command = process != root_;
    has_started_ = true;
    timers_.OnExec(process);
    Resume(thread);
  }

  // ---- System calls

  void MayWake(Wakes wakes) {
    quiescence_.MayWake(wakes);
    has_sent_packets_ |= wakes == Wakes::kAnybody;
  }

  // Takes the timeout out of the call, if it has one.
  void BeginWait(TracedThread& thread) {
    const SystemCall& call = thread.call;
    std::optional<TimedWait>& wait = thread.wait = TimedWait::Of(thread.tracee, call, clock_);
    if (const Duration timeout =
            sockets_.TimeoutOf(thread.socket, thread.traits.reads ? SO_RCVTIMEO : SO_SNDTIMEO);
        timeout != Duration()) {
      wait = {call, clock_.now() + timeout, call.number() == SYS_connect ? -EINPROGRESS : -EAGAIN};
    }
    if (wait && wait->only_polls) {
      thread.only_polls = true;
      thread.traits.may_block = false;
      wait.reset();
    } else if (wait.has_value()) {
      const Duration late = schedule_ && thread.is_command ? schedule_->Lateness() : Duration();
      wait->deadline = thread.restarted_deadline.value_or(wait->deadline + late);
      thread.tracee.SetRegisters(wait->endless.registers());
    }
  }

  void EnterCall(TracedThread& thread) {
    const Tracee& tracee = thread.tracee;
    const SystemCall previous = std::exchange(thread.call, SystemCall(tracee.GetRegisters()));
    const SystemCall& call = thread.call;
    if (call.number() != previous.number()) {
      thread.restarted_deadline.reset();
    }
    thread.only_polls = call.number() == SYS_sched_yield;
    const struct stat file = effects_.Classify(thread);
    Answer answer = machine_.Enter(tracee, call, file);
    answer = answer ? answer : timers_.Enter(tracee, call);
    answer = answer ? answer : sockets_.Enter(tracee, call, thread.socket);
    if (answer.has_value()) {
      tracee.SetRegisters(call.As(-1).Returning(*answer));
      return EndCall(thread, *answer);
    }
    BeginWait(thread);
    if (thread.traits.is_quiet() && !thread.only_polls && !options_.logs_calls) {
      return EndCall(thread, 0);
    }
    thread.is_in_call = true;
    effects_.Enter(thread);
    Resume(thread);
  }

  void LeaveCall(TracedThread& thread) {
    const Tracee& tracee = thread.tracee;
    std::int64_t result = tracee.CallResult();
    thread.is_in_call = thread.has_vforked = false;
    thread.restarted_deadline.reset();
    if (const std::optional<TimedWait> wait = std::exchange(thread.wait, std::nullopt)) {
      result = wait->Finish(tracee, thread.call, result, clock_.now());
      thread.restarted_deadline =
          result == kRestartsCall ? std::optional(wait->deadline) : std::nullopt;
    }
    // Unlike another process, a traced one is also interrupted by the signals that it ignores.
    if (result == -EINTR && IsEpollWait(thread.call)) {
      tracee.SetRegisters(thread.call.Returning(kRestartsCall));
    }
    if (std::exchange(thread.has_executed, false)) {
      clock_.Install(tracee);
      machine_.OnExec(tracee);
    }
    timers_.Leave(tracee, thread.call, result);
    sockets_.Leave(tracee, thread.call, thread.socket, result);
    effects_.Leave(thread, result);
    has_sent_packets_ |= MaySendPackets(thread, result);
    thread.traits.is_quiet() ? EndCall(thread, result) : Arrive(thread, result);
  }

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
    if (!thread.is_command) {
      return is_quiet ? Resume(thread) : MakeReady(thread);
    }
    const bool has_polled = !is_quiet && thread.only_polls;
    thread.polls = has_result ? 0 : thread.polls + (has_polled ? 1 : 0);
    clock_.Advance(call_time_.Count(is_quiet) + (has_polled ? TimeOfPoll(threads_) : Duration()));
    command_ran_at_ = clock_.now();
    const bool ends_slice = ++thread.calls % kCallsPerTimeSlice == 0;
    if (!schedule_.has_value() && (ends_slice || has_polled)) {
      WakeAllThatAreDue();
    }
    is_quiet && !ends_slice ? Resume(thread) : MakeReady(thread, yields || ends_slice);
  }

  // ---- Time

  bool WakeOneThatIsDue() {
    const Instant now = clock_.now();
    TracedThread* first = nullptr;
    for (TracedThread& thread : threads_) {
      if (thread.state == State::kInCall && thread.deadline() <= now &&
          (first == nullptr || thread.deadline() < first->deadline())) {
        first = &thread;
      }
    }
    if (const Instant timer = timers_.next_deadline();
        timer <= (first != nullptr ? first->deadline() : now)) {
      timers_.FireNext();
      MayWake(Wakes::kAnybody);
      return true;
    }
    if (first != nullptr) {
      first->wait->has_expired = true;
      SetState(*first, State::kBusy);
      ptrace(PTRACE_INTERRUPT, first->tracee.id(), nullptr, nullptr);
    }
    return first != nullptr;
  }

  void WakeAllThatAreDue() {
    clock_.NoteYield();
    while (WakeOneThatIsDue()) {
    }
  }

  // REQUIRES: all threads are asleep, and none is due.
  void Jump() {
    Instant next = timers_.next_deadline();
    Instant after_next = Instant::Never();
    for (const TracedThread& thread : threads_) {
      after_next = std::min(after_next, std::max(next, thread.deadline()));
      next = std::min(next, thread.deadline());
    }
    if (next == Instant::Never() || by_id_.at(root_)->state == State::kStopped) {
      HandleEvent(0);  // such as SIGCONT after Ctrl-Z
    } else if (clock_.now() - command_ran_at_ < kDeadlockAfter || !EndDeadlock()) {
      call_time_.CountIdle(next - clock_.now());
      clock_.Jump(next, after_next);
    }
  }

  bool EndDeadlock() {
    command_ran_at_ = clock_.now();
    const std::string waits =
        timers_.next_deadline() == Instant::Never() ? DescribeDeadlock(threads_) : "";
    if (waits.empty()) {
      return false;
    }
    result_.deadlock = waits;
    for (const TracedThread& thread : threads_) {
      if (thread.is_command) {
        kill(thread.tracee.process(), SIGKILL);
      }
    }
    MayWake(Wakes::kAnybody);
    return true;
  }

  void HandleSignals() {
    if (has_termination_request != 0) {
      has_termination_request = 0;
      kill(root_, SIGTERM);
      MayWake(Wakes::kAnybody);
    }
    if (has_watchdog_alarm == 0) {
      return;
    }
    has_watchdog_alarm = 0;
    const TracedThread* spinner = nullptr;
    const Duration spun =
        MeasureSpinning(threads_, schedule_ ? kSpinningMax : kSpinningNoticed, &spinner);
    if (spinner != nullptr && schedule_.has_value()) {
      throw std::runtime_error(absl::StrCat(
          "a thread of ", spinner->tracee.Name(), " has computed for ",
          kSpinningMax.ns / Seconds(1).ns,
          " s without a system call, and no other thread can run meanwhile; use --clock virtual"));
    }
    if (spinner != nullptr) {
      clock_.Advance(spun);
      WakeAllThatAreDue();
    }
  }

  const TraceOptions& options_;
  SharedClock clock_;
  VirtualMachine machine_;
  Timers timers_{clock_};
  std::set<pid_t> known_;  // all processes so far
  Sockets sockets_;
  const pid_t root_;
  std::optional<Schedule> schedule_;

  TracedThreads threads_;
  std::map<pid_t, TracedThreads::iterator> by_id_;
  std::map<pid_t, int> unannounced_;  // the first stops of new threads
  Quiescence quiescence_{threads_};
  CallEffects effects_{quiescence_, root_};
  CallTime call_time_;
  int busy_ = 0;  // threads
  bool has_started_ = false;
  bool has_sent_packets_ = false;
  Instant command_ran_at_ = SharedClock::kStart;
  TraceResult result_;
};

}  // namespace

TraceResult RunTracer(const TraceOptions& options) { return Tracer(options).Run(); }

}  // namespace lockstep::sim
