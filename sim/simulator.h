// Runs an Application in the simulator: as a program, or from a test (docs/develop/library.md).
//
// A process can execute only one run at a time, and must be single-threaded while it shrinks, which forks.
// The functions for tests throw std::invalid_argument for an invalid application or plan.

#ifndef LOCKSTEP_SIM_SIMULATOR_H_
#define LOCKSTEP_SIM_SIMULATOR_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/types.h"
#include "sim/application.h"

namespace lockstep::sim {

// The body of main(): the commands `run`, `hunt`, `shrink` and `plan-format` of lockstep-sim.
int SimulatorMain(int argc, char** argv, const Application& application);

// ---- For tests. sim/gtest.h and sim/rapidcheck.h wrap these. Plans are text (docs/simulator/plans.md).

struct ChaosOptions {
  std::uint64_t first_seed = 1;
  std::uint64_t seeds = 20;
  Duration shrink_time = Seconds(30);
  std::string page = {};        // the file for the HTML report of a failure; empty: none
  bool require_probes = false;  // fails, without a plan, if no seed reaches one of the probes
};

// These return nullopt on success. Otherwise they return the failing plan, with the verdict in its comments.
std::optional<std::string> FindFailure(const Application& application, const ChaosOptions& options);
std::optional<std::string> ReplayPlan(const Application& application, const std::string& plan);
std::optional<std::string> ReplayPlanFile(const Application& application, const std::string& path);

std::string PlanOfSeed(const Application& application, std::uint64_t seed);
// Returns variants of `plan` with fewer faults or operations, the smallest first.
std::vector<std::string> SmallerPlans(const Application& application, const std::string& plan);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SIMULATOR_H_
