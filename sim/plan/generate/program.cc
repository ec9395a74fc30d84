// Plans for an external program (sim/plan/recording.h).

#include <algorithm>
#include <cstdint>
#include <vector>

#include "sim/base/pick.h"
#include "sim/faults/faults.h"
#include "sim/plan/generate/draw.h"

namespace lockstep::sim {
namespace {

struct ProgramFaultChoice {
  FaultKind kind;
  std::vector<RequestKind> triggers;   // repeated for weight
  std::vector<std::int64_t> lasts_ms;  // short, since they pass in real time
};

std::vector<ProgramFaultChoice> ProgramFaultChoices() {
  using enum RequestKind;
  return {
      {FaultKind::kLoseResponse, {kWrite, kWrite, kWrite, kAny}, {0}},
      {FaultKind::kLoseRequest, {kWrite, kAny}, {0}},
      {FaultKind::kDelayRequest, {kWrite, kRead, kWatch}, {50, 50, 300, 300, 2500}},
      {FaultKind::kBreakWatch, {kWrite}, {20, 200}},
      {FaultKind::kCompactWatch, {kWrite}, {50, 300}},
      {FaultKind::kCompact, {kRead, kRead, kWatch}, {20, 100}},
      {FaultKind::kExpireLease, {kWrite, kWrite, kAny}, {50, 300}},
      {FaultKind::kStaleRead, {kWrite}, {100, 400}},
      {FaultKind::kExpireToken, {kAny}, {0}},
      {FaultKind::kNoSpace, {kWrite}, {50, 300}},
      {FaultKind::kCrash, {kAny}, {100, 2000}},
      {FaultKind::kCrashAll, {kAny}, {300, 2000}},
      {FaultKind::kIsolate, {kAny}, {500, 3000}},
      {FaultKind::kPause, {kAny}, {300, 2500}},
      {FaultKind::kSlowDisk, {kWrite}, {500}},
  };
}

// The program's length is unknown, so the gaps between faults grow in proportion to its requests so far.
void AddProgramFaults(const ProgramFaultChoice& choice, const std::string& prefix, Random random,
                      Plan* plan) {
  constexpr std::int64_t kLastRequest = 1'000'000;
  const RequestKind on = choice.triggers[random.Below(choice.triggers.size())];
  const bool is_slow = choice.kind < FaultKind::kLoseResponse;
  const std::int64_t first_max = on == RequestKind::kWatch ? 1 : Pick(random, {3, 10, 30});
  for (std::int64_t nth = random.Between(1, first_max); nth < kLastRequest;
       nth += random.Between(1, is_slow ? 20 * nth + 20 : 2 * nth)) {
    Fault fault{.at = kProgramStart,
                .kind = choice.kind,
                .lasts = Milliseconds(choice.lasts_ms[random.Below(choice.lasts_ms.size())]),
                .amount = choice.kind == FaultKind::kSlowDisk ? 100'000 : 0,
                .request = RequestTrigger{on, static_cast<std::uint64_t>(nth), prefix}};
    if (RowOf(choice.kind).node) {
      fault.node = random.Chance(2, 3) ? kCurrentLeader : 1 + random.Below(plan->clocks.size());
    }
    plan->faults.push_back(std::move(fault));
  }
}

}  // namespace

std::vector<FaultKind> GeneratedProgramFaults() {
  std::vector<FaultKind> kinds;
  for (const ProgramFaultChoice& choice : ProgramFaultChoices()) {
    kinds.push_back(choice.kind);
  }
  return kinds;
}

Plan DrawProgramPlan(std::uint64_t seed, const ProgramPlanOptions& options) {
  // The cluster is the same for all seeds, so that its faults alone repeat a failure.
  Plan plan{.settings = ProgramSettings()};
  plan.settings.nodes = options.nodes;
  plan.clocks.resize(static_cast<std::size_t>(options.nodes));
  std::vector<ProgramFaultChoice> choices = ProgramFaultChoices();
  std::erase_if(choices, [&](const auto& choice) {
    return std::ranges::count(options.kinds, choice.kind) == 0;
  });
  for (std::size_t i = 0; i < choices.size(); ++i) {
    // Consecutive seeds take turns, so that a short hunt tries every kind.
    Random random = Random(seed).Child(static_cast<std::uint64_t>(choices[i].kind));
    if (random.Chance(1, choices[i].kind < FaultKind::kLoseResponse ? 20 : 6) ||
        (seed - 1) % choices.size() == i) {
      AddProgramFaults(choices[i], options.prefix, random, &plan);
    }
  }
  return plan;
}

}  // namespace lockstep::sim
