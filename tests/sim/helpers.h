// Helpers that the simulator's tests share.

#ifndef LOCKSTEP_TESTS_SIM_HELPERS_H_
#define LOCKSTEP_TESTS_SIM_HELPERS_H_

#include <algorithm>
#include <functional>
#include <string>

#include "core/types.h"
#include "sim/base/violation.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

inline constexpr NodeId kA{1};
inline constexpr NodeId kB{2};
inline constexpr NodeId kC{3};

// Returns the violation that `act` throws, or else one with an empty property and text.
inline Violation ViolationOf(const std::function<void()>& act) {
  try {
    act();
  } catch (const Violation& violation) {
    return violation;
  }
  return Violation::OfApplication("", "");
}

// Returns the property that `act` violates, or "".
inline std::string Broken(const std::function<void()>& act) { return ViolationOf(act).property(); }

// Adds `fault`, and keeps the plan's faults sorted by time.
inline void InsertFault(Plan& plan, const Fault& fault) {
  plan.faults.push_back(fault);
  std::ranges::stable_sort(plan.faults, {}, &Fault::at);
}

}  // namespace lockstep::sim

#endif  // LOCKSTEP_TESTS_SIM_HELPERS_H_
