#include "sim/plan/generate/application.h"

#include <algorithm>
#include <cstdint>
#include <vector>

#include "sim/base/pick.h"
#include "sim/faults/faults.h"
#include "sim/workload/scripts/counters.h"

namespace lockstep::sim {
namespace {

void AddActions(const Application& application, const Random& parent, Plan& plan) {
  plan.settings.application = &application;
  for (std::size_t i = 0; i < application.actions.size(); ++i) {
    const ApplicationAction& action = application.actions[i];
    Random random = parent.Child(i);
    const auto mean_us =
        static_cast<std::int64_t>(1e6 / action.per_second) * Pick(random, {1, 2, 2, 8}) / 2;
    for (std::int64_t at_us = random.Between(0, 2 * mean_us); at_us < plan.settings.fault_phase_us;
         at_us += 1 + random.Between(0, 2 * mean_us)) {
      plan.operations.push_back(
          {.at = SimTime{} + Microseconds(at_us),
           .client = random.Below(static_cast<std::uint64_t>(plan.settings.clients)),
           .action = ClientAction::kApplication,
           .name = action.name,
           .variant = random.Below(1'000'000)});
    }
  }
}

// An application's timeouts are seconds, whatever the election timeout is.
void AddClientFaults(Random random, Plan& plan) {
  for (const FaultKind kind :
       {FaultKind::kClientPause, FaultKind::kClientCut, FaultKind::kClientRestart}) {
    if (!random.Chance(1, 2)) {
      continue;
    }
    const std::int64_t mean_us = Pick(random, {1'000'000, 3'000'000, 8'000'000});
    for (std::int64_t at_us = random.Between(0, 2 * mean_us); at_us < plan.settings.fault_phase_us;
         at_us += 1 + random.Between(0, 2 * mean_us)) {
      const std::int64_t lasts_ms = random.Between(1, Pick(random, {300, 3'000, 8'000, 20'000}));
      plan.faults.push_back(
          {.at = SimTime{} + Microseconds(at_us),
           .kind = kind,
           .lasts = RowOf(kind).lasts ? Milliseconds(lasts_ms) : Duration(),
           .client = random.Below(static_cast<std::uint64_t>(plan.settings.clients))});
    }
  }
}

}  // namespace

void TurnIntoPlanOf(const Application& application, Random random, Plan& plan) {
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
  plan.operations.clear();
  AddActions(application, random.Child(0), plan);
  AddClientFaults(random.Child(1), plan);
}

void AddCounters(Random random, Plan& plan) {
  const Settings& settings = plan.settings;
  const bool alters = std::any_of(plan.faults.begin(), plan.faults.end(), [](const Fault& fault) {
    return fault.kind == FaultKind::kAlterMemory;
  });
  if (random.Chance(1, 6) && settings.upgrade == 0 && settings.auth == 0 &&
      settings.own_limits < 3 && !HasOwnBounds(settings) && !alters) {
    AddActions(CountersApplication(), random.Child(0), plan);
  }
}

}  // namespace lockstep::sim
