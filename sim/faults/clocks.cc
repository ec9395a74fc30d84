// Clock faults: jumps, stalls, drift and backward steps.

#include "sim/base/pick.h"
#include "sim/faults/faults.h"
#include "sim/faults/nemesis.h"
#include "sim/plan/plan.h"
#include "sim/workload/users.h"

namespace lockstep::sim {

namespace {

constexpr FaultRow::Amount kWallClockOffset = {
    "by_us", -kHour, kHour, DrawOneOf<1'000'000, -1'000'000, -10'000'000, kHour, -kHour>};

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
           [](ActiveFault& active) {
             active.targets.probes.Count(Probe::kClockJumped);
             active.node().clock().Jump(active.Time(), active.now());
             active.node().machine().ClockChanged();
           }},
      {.kind = FaultKind::kClockStall,
       .name = "clock-stall",
       .help = "The node's clock stops.",
       .node = true,
       .lasts = true,
       .harms_node = true,
       .begin =
           [](ActiveFault& active) {
             active.targets.probes.Count(Probe::kClockStalled);
             active.node().clock().Stall(active.now());
             active.node().machine().ClockChanged();
           },
       .end =
           [](ActiveFault& active) {
             active.node().clock().Resume(active.now());
             active.node().machine().ClockChanged();
           }},
      {.kind = FaultKind::kClockDrift,
       .name = "clock-drift",
       .help = "The node's clock runs at another rate.",
       .node = true,
       .lasts = true,
       .amount = {"ppm", -900'000, 1'000'000, DrawBetween<-500'000, 1'000'000>},
       .harms_node = true,
       .begin =
           [](ActiveFault& active) {
             active.node().clock().SetDrift(active.fault.amount, active.now());
             active.node().machine().ClockChanged();
           },
       .end =
           [](ActiveFault& active) {
             active.node().clock().SetDrift(
                 active.targets.plan.clocks[active.id.value - 1].drift_ppm, active.now());
             active.node().machine().ClockChanged();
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
           [](ActiveFault& active) {
             active.targets.probes.Count(Probe::kClockSteppedBack);
             active.node().StepClockBack(active.Time());
           }},
      {.kind = FaultKind::kWallClockStep,
       .name = "wall-clock-step",
       .help = "The node's time of day steps, and steps back at the end.",
       .node = true,
       .lasts = true,
       .amount = kWallClockOffset,
       .begin =
           [](ActiveFault& active) {
             active.targets.probes.Count(Probe::kWallClockStepped);
             active.node().machine().StepWallClock(active.Time());
           },
       .end =
           [](ActiveFault& active) {
             active.node().machine().StepWallClock(Duration() - active.Time());
           }},
      {.kind = FaultKind::kClientWallClockStep,
       .name = "client-wall-clock-step",
       .help = "The client's time of day steps, and steps back at the end.",
       .client = true,
       .lasts = true,
       .amount = kWallClockOffset,
       .begin =
           [](ActiveFault& active) {
             active.targets.probes.Count(Probe::kWallClockStepped);
             active.targets.users.StepWallClock(active.fault.client, active.Time());
           },
       .end =
           [](ActiveFault& active) {
             active.targets.users.StepWallClock(active.fault.client, Duration() - active.Time());
           }},
  };
}

}  // namespace lockstep::sim
