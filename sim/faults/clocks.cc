// Clock faults: jumps, stalls, drift and backward steps.

#include "sim/base/pick.h"
#include "sim/faults/faults.h"
#include "sim/faults/nemesis.h"
#include "sim/plan/plan.h"
#include "sim/workload/users.h"

namespace lockstep::sim {

namespace {

std::int64_t DrawWallClockStep(Random& random, const Settings&) {
  return Pick(random, {1'000'000, -1'000'000, -10'000'000, kHour, -kHour});
}

}  // namespace

std::vector<FaultRow> ClockFaults() {
  return {
      {.kind = FaultKind::kClockJump,
       .name = "clock-jump",
       .help = "The node's clock jumps forward.",
       .node = true,
       .amount = {"by_us", 1, kHour,
                  [](Random& random, const Settings& settings) {
                    const std::int64_t timeout = settings.election_timeout_us;
                    return Pick(random, {timeout / 2, timeout, 10 * timeout, 60'000'000});
                  }},
       .harms_node = true,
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
       .amount = {"ppm", -900'000, 1'000'000,
                  [](Random& random, const Settings&) {
                    return random.Between(-500'000, 1'000'000);
                  }},
       .harms_node = true,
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
       .amount = {"by_us", 1, kHour,
                  [](Random& random, const Settings& settings) {
                    const std::int64_t timeout = settings.election_timeout_us;
                    return Pick(random, {timeout / 2, 2 * timeout, 10 * timeout});
                  }},
       .harms_node = true,
       .begin =
           [](Strike& strike) {
             strike.at.probes.Count(Probe::kClockSteppedBack);
             strike.node().StepClockBack(strike.Time());
           }},
      {.kind = FaultKind::kWallClockStep,
       .name = "wall-clock-step",
       .help = "The node's time of day steps, and steps back at the end.",
       .node = true,
       .lasts = true,
       .amount = {"by_us", -kHour, kHour, DrawWallClockStep},
       .begin =
           [](Strike& strike) {
             strike.at.probes.Count(Probe::kWallClockStepped);
             strike.node().machine().StepWallClock(strike.Time());
           },
       .end =
           [](Strike& strike) {
             strike.node().machine().StepWallClock(Duration() - strike.Time());
           }},
      {.kind = FaultKind::kClientWallClockStep,
       .name = "client-wall-clock-step",
       .help = "The client's time of day steps, and steps back at the end.",
       .client = true,
       .lasts = true,
       .amount = {"by_us", -kHour, kHour, DrawWallClockStep},
       .begin =
           [](Strike& strike) {
             strike.at.probes.Count(Probe::kWallClockStepped);
             strike.at.users.StepWallClock(strike.fault.client, strike.Time());
           },
       .end =
           [](Strike& strike) {
             strike.at.users.StepWallClock(strike.fault.client, Duration() - strike.Time());
           }},
  };
}

}  // namespace lockstep::sim
