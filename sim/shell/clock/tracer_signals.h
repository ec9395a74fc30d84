// The signals that the tracer itself gets. Each of them interrupts its wait for a thread.

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_TRACER_SIGNALS_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_TRACER_SIGNALS_H_

namespace lockstep::sim {

// Also blocks SIGCHLD. Throws std::system_error.
void CatchTracerSignals();

// These return whether the signal has arrived since their last call. The watchdog's comes at a fixed interval of real time.
bool TakeWatchdogAlarm();
bool TakeTerminationRequest();

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_TRACER_SIGNALS_H_
