// The search for an order of one problem's operations.
//
// Depth first, without recursion. A configuration is a turn (how many demands are met), the
// operations that are under way at that turn and already in the order, the unknown operations in
// the order, and the state. At each turn some operation under way is put into the order, until the
// demand is. What makes it fast enough:
//   (1) an operation that only looks is put into the order as soon as its result is right: it
//       cannot be in the way of another;
//   (2) of operations that do the same only the one with the earliest return is tried, and an
//       unknown one only if there is no required one: any order that takes another can swap them;
//   (3) a configuration is not entered if one was before that differs at most in having used fewer
//       unknown operations: that one could do everything this one can;
//   (4) of the operations under way only those are tried that can make a difference to the demand:
//       itself, what must come first for it to be possible, and what conflicts with one of these.
//       Any order can be rearranged to begin with one of them (the stubborn sets of Valmari's
//       "Stubborn sets for reduced state space generation", 1991). Unconnected keys of one group
//       are thus not interleaved in every way;
//   (5) a configuration is given up as soon as a value is overwritten that a required operation
//       still has to find, and that nothing can bring again.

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
  std::vector<std::size_t> order;  // if one was found, and not visited
};
using VisitOrder = std::function<bool(const std::vector<std::size_t>& order)>;

// Takes at most about `steps_max` steps. `visit`, if set, is called with every order that is found,
// until it returns false. Orders that lead to the same configuration are found once.
SearchResult FindOrder(Problem problem, std::uint64_t steps_max, const VisitOrder& visit = nullptr);

}  // namespace lockstep::sim::history

#endif  // LOCKSTEP_SIM_HISTORY_LINEARIZABILITY_SEARCH_H_
