// Faults of clocks: they jump, stand still, run at another rate and even step back.

#include "sim/base/pick.h"
#include "sim/faults/faults.h"
#include "sim/faults/nemesis.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

std::vector<FaultRow> ClockFaults() {
  return {
      {.kind = FaultKind::kClockJump,
       .name = "clock-jump",
       .help = "The node's clock jumps forward.",
       .node = true,
       .amount = "by_us",
       .amount_min = 1,
       .amount_max = kHour,
       .harms_node = true,
       .draw_amount =
           [](Random& random, const Settings& settings) {
             const std::int64_t timeout = settings.election_timeout_us;
             return Pick(random, {timeout / 2, timeout, 10 * timeout, 60'000'000});
           },
       .begin =
           [](Strike& strike) {
             strike.at.probes.Count(Probe::kClockJumped);
             strike.node().clock().Jump(strike.Time(), strike.now());
             strike.node().machine().ClockChanged();
           }},
      {.kind = FaultKind::kClockStall,
       .name = "clock-stall",
       .help = "The node's clock stops.",
       .node = true,
       .lasts = true,
       .harms_node = true,
       .begin =
           [](Strike& strike) {
             strike.at.probes.Count(Probe::kClockStalled);
             strike.node().clock().Stall(strike.now());
             strike.node().machine().ClockChanged();
           },
       .end =
           [](Strike& strike) {
             strike.node().clock().Resume(strike.now());
             strike.node().machine().ClockChanged();
           }},
      {.kind = FaultKind::kClockDrift,
       .name = "clock-drift",
       .help = "The node's clock runs at another rate.",
       .node = true,
       .lasts = true,
       .amount = "ppm",
       .amount_min = -900'000,
       .amount_max = 1'000'000,
       .harms_node = true,
       .draw_amount = [](Random& random,
                         const Settings&) { return random.Between(-500'000, 1'000'000); },
       .begin =
           [](Strike& strike) {
             strike.node().clock().SetDrift(strike.fault.amount, strike.now());
             strike.node().machine().ClockChanged();
           },
       .end =
           [](Strike& strike) {
             strike.node().clock().SetDrift(strike.at.plan.clocks[strike.id.value - 1].drift_ppm,
                                            strike.now());
             strike.node().machine().ClockChanged();
           }},
      {.kind = FaultKind::kClockStepBack,
       .name = "clock-step-back",
       .help = "The node's clock jumps back.",
       .node = true,
       .amount = "by_us",
       .amount_min = 1,
       .amount_max = kHour,
       .harms_node = true,
       .draw_amount =
           [](Random& random, const Settings& settings) {
             const std::int64_t timeout = settings.election_timeout_us;
             return Pick(random, {timeout / 2, 2 * timeout, 10 * timeout});
           },
       .begin =
           [](Strike& strike) {
             strike.at.probes.Count(Probe::kClockSteppedBack);
             strike.node().StepClockBack(strike.Time());
           }},
  };
}

}  // namespace lockstep::sim
