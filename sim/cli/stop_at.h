// Implements `run --stop-at`: stops the process for a debugger, in the call stack that emits a trace event. `story` is
// the namespace of trace events.

#ifndef LOCKSTEP_SIM_CLI_STOP_AT_H_
#define LOCKSTEP_SIM_CLI_STOP_AT_H_

#include <cstdint>

#include "sim/trace/event.h"

namespace lockstep::sim {

class StopAt final : public story::Listener {
 public:
  // Events count from 1, as in the HTML report and in verdicts.
  explicit StopAt(std::uint64_t event) : event_(event) {}

  // Raises SIGTRAP under a debugger. Otherwise raises SIGSTOP, so that a debugger can attach.
  void Hear(const story::Event& event) override;

  std::uint64_t events() const { return events_; }

 private:
  const std::uint64_t event_;
  std::uint64_t events_ = 0;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CLI_STOP_AT_H_
