// Decides when Buggify() points fire. Each point forces the product onto a rare but legal code path.

#ifndef LOCKSTEP_SIM_FAULTS_BUGGIFIER_H_
#define LOCKSTEP_SIM_FAULTS_BUGGIFIER_H_

#include <cstdint>

#include "core/base/buggify.h"
#include "core/random.h"
#include "sim/machine/machine.h"

namespace lockstep::sim {

class SimBuggifier final : public Buggifier {
 public:
  // `points` has a bit for each point that is enabled.
  SimBuggifier(std::int64_t points, const Random& random, MachineContext world)
      : points_(points), random_(random), world_(world) {}

  bool Fires(BuggifyPoint point) override {
    const bool is_costly = point == BuggifyPoint::kStepDown || point == BuggifyPoint::kSlowLoad;
    if ((points_ >> static_cast<int>(point) & 1) == 0 ||
        !random_.Chance(1, is_costly                                 ? 32
                           : point == BuggifyPoint::kShortestTimeout ? 2
                                                                     : 10)) {
      return false;
    }
    world_.probes.Count(Probe::kBuggified);
    world_.fault_free.Disturbed(world_.scheduler.now());
    return true;
  }

 private:
  const std::int64_t points_;
  Random random_;
  MachineContext world_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_FAULTS_BUGGIFIER_H_
