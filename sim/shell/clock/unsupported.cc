// Takes the place of the tracer on processors other than x86-64.

#include <stdexcept>

#include "sim/shell/clock/virtual_time.h"

#ifndef __x86_64__
namespace lockstep::sim {

TraceResult RunInVirtualTime(const TraceOptions&) {
  throw std::runtime_error("virtual time needs an x86-64 processor; use --clock real");
}

std::optional<Duration> TimeUntilOthersWake() { return std::nullopt; }

}  // namespace lockstep::sim
#endif
