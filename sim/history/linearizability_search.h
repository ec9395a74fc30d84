// Searches for a linearization of one Problem (the operations on a group of connected keys), depth first and without
// recursion.
//
// Required operations must be ordered before they return; the next one to return is the demand. A configuration
// consists of the turn (the number of demands met), the in-flight and unknown operations that are already ordered, and
// the state. Each turn orders in-flight operations until the demand is among them. Five rules prune the search:
//   (1) A read-only operation is ordered as soon as its result matches, because it cannot block another.
//   (2) Among equivalent operations only the one that returns first is tried, and an unknown one only if there is no
//       required one: any other order can swap them.
//   (3) A configuration is skipped if an earlier one differs at most in having used fewer unknown operations.
//   (4) Only in-flight operations that can affect the demand are tried: the demand, those that enable it, and those
//       that conflict with these. Any order can be rearranged to begin with one of them (Valmari, "Stubborn sets for
//       reduced state space generation", 1991), so independent keys are not interleaved in every way.
//   (5) A configuration is abandoned when it overwrites a value that a required operation still needs and that no
//       operation can write again.

#ifndef LOCKSTEP_SIM_HISTORY_LINEARIZABILITY_SEARCH_H_
#define LOCKSTEP_SIM_HISTORY_LINEARIZABILITY_SEARCH_H_

#include <cstdint>
#include <functional>
#include <vector>

#include "sim/history/linearizability.h"
#include "sim/history/linearizability_problem.h"

namespace lockstep::sim::history {

// Orders are positions in History::operations.
struct SearchResult {
  Verdict verdict = Verdict::kGaveUp;
  std::uint64_t steps = 0;
  std::vector<std::size_t> order;  // valid if an order was found without `visit`
};
using VisitOrder = std::function<bool(const std::vector<std::size_t>& order)>;

// Takes at most about `steps_max` steps. `visit`, if set, is called with every order that is found,
// until it returns false. Orders that lead to the same configuration are found once.
SearchResult FindOrder(Problem problem, std::uint64_t steps_max, const VisitOrder& visit = nullptr);

}  // namespace lockstep::sim::history

#endif  // LOCKSTEP_SIM_HISTORY_LINEARIZABILITY_SEARCH_H_
