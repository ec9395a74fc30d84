// A search for seeds that together reach every item of a list, such as the fields of all requests.

#ifndef LOCKSTEP_TESTS_SIM_SEED_SEARCH_H_
#define LOCKSTEP_TESTS_SIM_SEED_SEARCH_H_

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "sim/plan/generate/draw.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

// For each item that few seeds reach, whether a plan is likely to reach it.
using SearchHints = std::map<std::string, bool (*)(const Plan&)>;

inline bool AddsMembers(const Plan& plan) {
  return plan.settings.spares > 0 &&
         (HasFault(plan, FaultKind::kJoin) || HasFault(plan, FaultKind::kReplace));
}

// Calls `run` with the plans of seeds 1 to `seeds`, until it has emptied `missing`. A plan that is unlikely to reach any
// missing item runs last, so a wrong hint costs only time.
inline void SearchSeeds(std::uint64_t seeds, const std::set<std::string>& missing,
                        const SearchHints& hints, const std::function<void(const Plan&)>& run) {
  std::vector<std::uint64_t> deferred;
  for (std::uint64_t seed = 1; seed <= seeds && !missing.empty(); ++seed) {
    const Plan plan = DrawPlan(seed);
    if (std::ranges::any_of(missing, [&](const std::string& item) {
          return !hints.contains(item) || hints.at(item)(plan);
        })) {
      run(plan);
    } else {
      deferred.push_back(seed);
    }
  }
  for (const std::uint64_t seed : deferred) {
    if (!missing.empty()) {
      run(DrawPlan(seed));
    }
  }
}

}  // namespace lockstep::sim

#endif  // LOCKSTEP_TESTS_SIM_SEED_SEARCH_H_
