// Tells people from time to time how far something is.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_PROGRESS_LINES_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_PROGRESS_LINES_H_

#include <chrono>

#include "server/tools/ctl/cluster.h"

namespace lockstep::server::ctl {

// A line every five seconds, on standard error.
class ProgressLines {
 public:
  // `describe` makes the line, and is asked only if one is due.
  template <class Describe>
  void Show(Describe describe) {
    const auto now = std::chrono::steady_clock::now();
    if (now - last_ >= std::chrono::seconds(5)) {
      last_ = now;
      Tell(describe());
    }
  }

 private:
  std::chrono::steady_clock::time_point last_ = std::chrono::steady_clock::now();
};

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_PROGRESS_LINES_H_
