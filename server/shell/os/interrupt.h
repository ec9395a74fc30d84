// Lets a tool clean up after Ctrl-C or SIGTERM.

#ifndef LOCKSTEP_SERVER_SHELL_OS_INTERRUPT_H_
#define LOCKSTEP_SERVER_SHELL_OS_INTERRUPT_H_

#include "absl/status/status.h"

namespace lockstep::server {

// Installs handlers that record SIGINT, SIGTERM and SIGHUP instead of terminating the process.
void CatchInterrupts();

// Returns Cancelled once a signal was recorded. Code that waits should poll this about every 100 ms.
absl::Status CheckInterrupted();

// Returns the recorded signal, or 0.
int InterruptedBy();

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_INTERRUPT_H_
