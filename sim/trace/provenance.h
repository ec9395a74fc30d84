// Records the source of a run, so that the reader of a report can replay it. A plan lists the settings, faults and
// client operations of one simulated run. Shrinking reduces a failing plan while it still fails.

#ifndef LOCKSTEP_SIM_TRACE_PROVENANCE_H_
#define LOCKSTEP_SIM_TRACE_PROVENANCE_H_

#include <cstdint>
#include <optional>
#include <string>

namespace lockstep::sim {

// Reports omit empty fields.
struct Provenance {
  // The seed that generated the plan. It may differ from Plan::seed, which shrinking changes.
  std::optional<std::uint64_t> seed{};
  std::string version{};
  std::string command{};  // replays this run
  std::string program = "Lockstep";
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_TRACE_PROVENANCE_H_
