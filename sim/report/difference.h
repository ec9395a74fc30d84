// Where two runs of one plan begin to differ.

#ifndef LOCKSTEP_SIM_REPORT_DIFFERENCE_H_
#define LOCKSTEP_SIM_REPORT_DIFFERENCE_H_

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "sim/trace/event.h"

namespace lockstep::sim::story {

struct Divergence {
  std::size_t position = 0;  // of the first event that differs
  std::string text;          // names that event of both runs
};

// Nullopt if the events are the same. REQUIRES: each run ends with its verdict.
std::optional<Divergence> FirstDifference(const std::vector<Event>& first,
                                          const std::vector<Event>& second);

}  // namespace lockstep::sim::story

#endif  // LOCKSTEP_SIM_REPORT_DIFFERENCE_H_
