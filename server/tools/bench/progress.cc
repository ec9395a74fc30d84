#include "server/tools/bench/progress.h"

#include <unistd.h>

#include <iostream>
#include <utility>

namespace lockstep::server::bench {

Progress::Progress(std::string label)
    : label_(std::move(label)), terminal_(isatty(STDERR_FILENO) == 1) {}

void Progress::Show(int percent) {
  if (terminal_) {
    std::cerr << "\r\x1b[K" << label_ << ": " << percent << " %" << std::flush;
    shown_ = true;
  }
}

void Progress::Clear() {
  if (std::exchange(shown_, false)) {
    std::cerr << "\r\x1b[K" << std::flush;
  }
}

}  // namespace lockstep::server::bench
