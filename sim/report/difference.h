// Finds the first event in which two simulated runs with the same input differ. `story` is the namespace of trace
// events.

#ifndef LOCKSTEP_SIM_REPORT_DIFFERENCE_H_
#define LOCKSTEP_SIM_REPORT_DIFFERENCE_H_

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "sim/trace/event.h"

namespace lockstep::sim::story {

struct Divergence {
  std::size_t position = 0;
  std::string text;  // describes the event in both runs
};

// Nullopt if the events are the same. REQUIRES: each run ends with its verdict.
std::optional<Divergence> FirstDifference(const std::vector<Event>& first,
                                          const std::vector<Event>& second);

}  // namespace lockstep::sim::story

#endif  // LOCKSTEP_SIM_REPORT_DIFFERENCE_H_
