#include "server/shell/os/interrupt.h"

#include <csignal>

namespace lockstep::server {
namespace {

volatile std::sig_atomic_t received_signal = 0;

void RecordSignal(int number) { received_signal = number; }

}  // namespace

void CatchInterrupts() {
  for (const int number : {SIGINT, SIGTERM, SIGHUP}) {
    std::signal(number, &RecordSignal);
  }
}

absl::Status CheckInterrupted() {
  return received_signal == 0 ? absl::OkStatus() : absl::CancelledError("interrupted");
}

int InterruptedBy() { return received_signal; }

}  // namespace lockstep::server
