#ifndef LOCKSTEP_SIM_BASE_PICK_H_
#define LOCKSTEP_SIM_BASE_PICK_H_

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <iterator>

#include "core/random.h"

namespace lockstep::sim {

// Returns a uniformly random element of `choices`. Repeat a value to weight it. REQUIRES: `choices` is not empty.
inline std::int64_t Pick(Random& random, std::initializer_list<std::int64_t> choices) {
  return *std::next(choices.begin(), static_cast<std::ptrdiff_t>(random.Below(choices.size())));
}

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_BASE_PICK_H_
