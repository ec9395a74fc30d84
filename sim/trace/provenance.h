// Where a run comes from, so that a report of it can be passed on and replayed.

#ifndef LOCKSTEP_SIM_TRACE_PROVENANCE_H_
#define LOCKSTEP_SIM_TRACE_PROVENANCE_H_

#include <cstdint>
#include <optional>
#include <string>

namespace lockstep::sim {

// What is empty is left out of a report.
struct Provenance {
  // The seed that the plan was drawn from. Not Plan::seed, which shrinking changes.
  std::optional<std::uint64_t> seed{};
  std::string version{};
  std::string command{};  // replays this run
  std::string program = "Lockstep";
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_TRACE_PROVENANCE_H_
