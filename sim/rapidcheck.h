// Chaos properties with RapidCheck, which shrinks the plan together with the other values that it has generated
// (docs/develop/library.md):
//
//   RC_GTEST_PROP(Worker, SurvivesWithAnyTtl, ()) {
//     lockstep::sim::AssertSurvivesAnyPlan(WorkerApplication(*rc::gen::inRange(2, 10)));
//   }

#ifndef LOCKSTEP_SIM_RAPIDCHECK_H_
#define LOCKSTEP_SIM_RAPIDCHECK_H_

#include <rapidcheck.h>

#include <cstdint>
#include <optional>
#include <ostream>
#include <string>

#include "sim/simulator.h"

namespace lockstep::sim {

struct GeneratedPlan {
  std::string text;
};

inline std::ostream& operator<<(std::ostream& out, const GeneratedPlan&) {
  return out << "the plan in the message";
}

inline rc::Gen<GeneratedPlan> AnyPlan(const Application& application) {
  const auto seeds =
      rc::gen::noShrink(rc::gen::resize(rc::kNominalSize, rc::gen::arbitrary<std::uint32_t>()));
  const auto plans = rc::gen::map(
      seeds, [application](std::uint32_t seed) { return PlanOfSeed(application, seed); });
  const auto smaller = [application](const std::string& plan) {
    return rc::seq::fromContainer(SmallerPlans(application, plan));
  };
  return rc::gen::construct<GeneratedPlan>(rc::gen::shrink(plans, smaller));
}

// REQUIRES: called inside a RapidCheck property.
inline void AssertSurvivesAnyPlan(const Application& application) {
  const GeneratedPlan plan = *AnyPlan(application);
  if (const std::optional<std::string> failure = ReplayPlan(application, plan.text)) {
    RC_FAIL(*failure);
  }
}

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_RAPIDCHECK_H_
