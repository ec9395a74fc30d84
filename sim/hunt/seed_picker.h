// Picks the seeds whose plans promise to reach given lines for the least CPU time.
//
// Generating a plan costs far less than running it, so most candidates never run. An online ridge regression predicts a
// run's cost and the lines that it reaches from its plan's settings, faults and operations.

#ifndef LOCKSTEP_SIM_HUNT_SEED_PICKER_H_
#define LOCKSTEP_SIM_HUNT_SEED_PICKER_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <vector>

#include "core/types.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

class SeedPicker {
 public:
  SeedPicker(std::uint64_t first_seed, std::function<Plan(std::uint64_t)> plan_of,
             std::size_t lines);

  // Returns a seed from `first_seed` on, each at most once: in order until a line is reached, and then with
  // priority for rarely reached lines.
  std::uint64_t Pick();
  // Records the run of a picked seed. `reached` has an element for each line.
  void Learn(std::uint64_t seed, Duration work, const std::vector<bool>& reached);

  // For each line, the number of runs that have reached it.
  const std::vector<std::uint64_t>& reach_counts() const { return reach_counts_; }

 private:
  using Vector = std::vector<double>;

  struct Candidate {
    Vector features;
    bool is_unguided = false;
  };

  void AddCandidate();

  const std::function<Plan(std::uint64_t)> plan_of_;
  std::uint64_t next_seed_;
  std::map<std::uint64_t, Candidate> candidates_;
  std::map<std::uint64_t, Candidate> running_;

  Vector means_;  // of the features, in a sample of plans
  Vector deviations_;
  std::vector<Vector> covariance_;  // of the weights
  Vector cost_weights_;             // predict the logarithm of the CPU time
  std::vector<Vector> reach_weights_;

  std::vector<std::uint64_t> reach_counts_;
  std::uint64_t runs_ = 0;
  Duration work_;
  Duration unguided_work_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_HUNT_SEED_PICKER_H_
