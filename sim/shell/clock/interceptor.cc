#include "sim/shell/clock/interceptor.h"

#include <sys/syscall.h>

#include <utility>

namespace lockstep::sim {
namespace {

// The result with which the kernel would continue a poll() as another call (ERESTART_RESTARTBLOCK).
constexpr std::int64_t kContinuesCall = -516;

// Takes the timeout out of the call, if it has one.
void BeginWait(const Interceptor& interceptor, TracedThread& thread) {
  const SystemCall& call = thread.call;
  std::optional<TimedWait>& wait = thread.wait =
      TimedWait::Of(thread.tracee, call, interceptor.clock);
  if (const Duration timeout = interceptor.sockets.TimeoutOf(
          thread.socket, thread.traits.reads ? SO_RCVTIMEO : SO_SNDTIMEO);
      timeout != Duration()) {
    wait = {call, interceptor.clock.now() + timeout,
            call.number() == SYS_connect ? -EINPROGRESS : -EAGAIN};
  }
  if (wait && wait->only_polls) {
    thread.only_polls = true;
    thread.traits.may_block = false;
    wait.reset();
  } else if (wait.has_value()) {
    const Duration late = interceptor.schedule != nullptr && thread.is_command
                              ? interceptor.schedule->Lateness()
                              : Duration();
    wait->deadline = thread.restarted_deadline.value_or(wait->deadline + late);
    thread.tracee.SetRegisters(wait->endless.registers());
  }
}

}  // namespace

Answer Interceptor::Enter(TracedThread& thread) const {
  const Tracee& tracee = thread.tracee;
  const SystemCall previous = std::exchange(thread.call, SystemCall(tracee.GetRegisters()));
  const SystemCall& call = thread.call;
  if (call.number() != previous.number()) {
    thread.restarted_deadline.reset();
  }
  thread.only_polls = call.number() == SYS_sched_yield;
  const struct stat file = effects.Classify(thread);
  Answer answer = machine.Enter(tracee, call, file);
  answer = answer ? answer : timers.Enter(tracee, call);
  answer = answer ? answer : peers.Enter(thread);
  answer = answer ? answer : sockets.Enter(tracee, call);
  if (answer.has_value()) {
    tracee.SetRegisters(call.As(-1).Returning(*answer));
    return answer;
  }
  BeginWait(*this, thread);
  if (thread.traits.is_quiet() && !thread.only_polls && !needs_all_results) {
    return 0;
  }
  thread.is_in_call = true;
  effects.Enter(thread);
  return std::nullopt;
}

std::int64_t Interceptor::Leave(TracedThread& thread) const {
  const Tracee& tracee = thread.tracee;
  std::int64_t result = tracee.CallResult();
  thread.is_in_call = thread.has_vforked = false;
  thread.restarted_deadline.reset();
  if (const std::optional<TimedWait> wait = std::exchange(thread.wait, std::nullopt)) {
    result = wait->Finish(tracee, thread.call, result, clock.now());
    thread.restarted_deadline =
        result == kRestartsCall ? std::optional(wait->deadline) : std::nullopt;
  }
  // Unlike another process, a traced one is also interrupted by the signals that it ignores.
  if (thread.traits.multiplexes && (result == -EINTR || result == kContinuesCall)) {
    tracee.SetRegisters(thread.call.Returning(kRestartsCall));
  }
  if (std::exchange(thread.has_executed, false)) {
    clock.Install(tracee);
    machine.OnExec(tracee);
  }
  timers.Leave(tracee, thread.call, result);
  sockets.Leave(tracee, thread.call, thread.socket, result);
  peers.Leave(thread, result);
  effects.Leave(thread, result);
  return result;
}

}  // namespace lockstep::sim
