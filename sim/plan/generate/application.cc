// Plans that run an application (sim/application.h).

#include "sim/application.h"

#include <algorithm>
#include <cstdint>

#include "sim/base/pick.h"
#include "sim/plan/generate/draft.h"
#include "sim/workload/scripts/counters.h"

namespace lockstep::sim::generate {
namespace {

void AddActions(const Application& application, const Random& parent, Draft& plan) {
  plan.settings.application = &application;
  for (std::size_t i = 0; i < application.actions.size(); ++i) {
    const ApplicationAction& action = application.actions[i];
    Random random = parent.Child(i);
    const auto mean_us =
        static_cast<std::int64_t>(1e6 / action.per_second) * Pick(random, {1, 2, 2, 8}) / 2;
    for (std::int64_t at_us = random.Between(0, 2 * mean_us); at_us < plan.settings.fault_phase_us;
         at_us += 1 + random.Between(0, 2 * mean_us)) {
      plan.operations.push_back({.at = SimTime{} + Microseconds(at_us),
                                 .client = plan.DrawClient(random),
                                 .action = ClientAction::kApplication,
                                 .name = action.name,
                                 .variant = random.Below(1'000'000)});
    }
  }
}

// An application's timeouts are seconds, whatever the election timeout is.
void AddClientFaults(Random random, Draft& plan) {
  for (const FaultKind kind :
       {FaultKind::kClientPause, FaultKind::kClientCut, FaultKind::kClientRestart}) {
    if (!random.Chance(1, 2)) {
      continue;
    }
    const std::int64_t mean_us = Pick(random, {1'000'000, 3'000'000, 8'000'000});
    for (std::int64_t at_us = random.Between(0, 2 * mean_us); at_us < plan.settings.fault_phase_us;
         at_us += 1 + random.Between(0, 2 * mean_us)) {
      const std::int64_t lasts_ms = random.Between(1, Pick(random, {300, 3'000, 8'000, 20'000}));
      plan.Add(kind, at_us, 1, lasts_ms * 1000).client = plan.DrawClient(random);
    }
  }
}

}  // namespace

void AdaptToApplication(const Application& application, Random random, Draft& plan) {
  Settings& settings = plan.settings;
  const Settings defaults;
  for (const auto field :
       {&Settings::keys, &Settings::upgrade, &Settings::auth, &Settings::jwt,
        &Settings::data_bytes_max, &Settings::sessions_max, &Settings::unacknowledged_replies_max,
        &Settings::unacknowledged_reply_bytes_max, &Settings::kept_reply_bytes_max,
        &Settings::kept_replies_bytes_max, &Settings::reply_bytes_max}) {
    settings.*field = defaults.*field;
  }
  settings.own_limits = std::min<std::int64_t>(settings.own_limits, 2);
  settings.tiny_thresholds = std::min<std::int64_t>(settings.tiny_thresholds, 1);
  // Clients do not notice a drill. After altered memory, no store can keep its guarantees.
  std::erase_if(plan.faults, [](const Fault& fault) {
    return RowOf(fault.kind).is_drill || fault.kind == FaultKind::kAlterMemory;
  });
  if (!application.setup_action.empty()) {  // the nodes start before any fault
    std::erase_if(plan.faults,
                  [](const Fault& fault) { return fault.kind == FaultKind::kRunStandalone; });
  }
  plan.parameters = application.parameters;
  plan.operations.clear();
  AddActions(application, random.Child(0), plan);
  AddClientFaults(random.Child(1), plan);
}

void AddCounters(Random random, Draft& plan) {
  const Settings& settings = plan.settings;
  if (random.Chance(1, 6) && settings.upgrade == 0 && settings.auth == 0 &&
      settings.own_limits < 3 && !HasCustomBounds(settings) &&
      !HasFault(plan, FaultKind::kAlterMemory)) {
    AddActions(CountersApplication(), random.Child(0), plan);
  }
}

}  // namespace lockstep::sim::generate
