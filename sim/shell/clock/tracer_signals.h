// The signals that the tracer itself gets. Each of them interrupts its wait for a thread.

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_TRACER_SIGNALS_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_TRACER_SIGNALS_H_

namespace lockstep::sim {

// Also blocks SIGCHLD. Throws std::system_error.
void CatchTracerSignals();

// Returns whether the watchdog's signal has arrived since the last call. It comes at a fixed interval of real time.
bool TakeWatchdogAlarm();
// Returns the next signal to pass on to the root, which is outside the terminal's process group, or 0.
int TakeSignalForRoot();

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_TRACER_SIGNALS_H_
