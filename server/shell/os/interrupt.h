// Ctrl-C and SIGTERM end what is under way in order, so that nothing stays behind.

#ifndef LOCKSTEP_SERVER_SHELL_OS_INTERRUPT_H_
#define LOCKSTEP_SERVER_SHELL_OS_INTERRUPT_H_

#include "absl/status/status.h"

namespace lockstep::server::bench {

// From now on these signals, and a terminal that hangs up, end no program but are noted.
void CatchInterrupts();

// Cancelled once such a signal came. Whoever waits asks this every 100 ms or so.
absl::Status CheckInterrupted();

// 0, or the signal that came.
int InterruptedBy();

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_SHELL_OS_INTERRUPT_H_
