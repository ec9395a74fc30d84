#include "server/shell/os/interrupt.h"

#include <csignal>

namespace lockstep::server::bench {
namespace {

volatile std::sig_atomic_t signal_that_came = 0;

void Note(int number) { signal_that_came = number; }

}  // namespace

void CatchInterrupts() {
  for (const int number : {SIGINT, SIGTERM, SIGHUP}) {
    std::signal(number, &Note);
  }
}

absl::Status CheckInterrupted() {
  return signal_that_came == 0 ? absl::OkStatus() : absl::CancelledError("interrupted");
}

int InterruptedBy() { return signal_that_came; }

}  // namespace lockstep::server::bench
