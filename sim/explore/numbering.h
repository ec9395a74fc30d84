// Numbers things in the order in which they are first seen, by their hashes: 0, 1, 2 and so on.

#ifndef LOCKSTEP_SIM_EXPLORE_NUMBERING_H_
#define LOCKSTEP_SIM_EXPLORE_NUMBERING_H_

#include <cstddef>
#include <cstdint>
#include <vector>

#include "core/assert.h"
#include "sim/explore/identity.h"

namespace lockstep::sim::explore {

class Numbering {
 public:
  struct Place {
    std::uint32_t number;
    bool is_new;
  };

  // The number of `key`, which it is given now if it has none.
  Place Of(const Hash128& key) {
    if (4 * (keys_.size() + 1) > 3 * slots_.size()) {
      Grow();
    }
    std::size_t slot = SlotOf(key);
    for (; slots_[slot] != 0; slot = Next(slot)) {
      if (keys_[slots_[slot] - 1] == key) {
        return {slots_[slot] - 1, false};
      }
    }
    CORE_ASSERT(keys_.size() < UINT32_MAX - 1);
    keys_.push_back(key);
    slots_[slot] = static_cast<std::uint32_t>(keys_.size());
    return {slots_[slot] - 1, true};
  }

  std::size_t size() const { return keys_.size(); }

 private:
  // Keys may be small numbers rather than hashes: the multiplication spreads them.
  std::size_t SlotOf(const Hash128& key) const {
    const std::uint64_t mixed = (key.low ^ (key.high * 0x9e3779b97f4a7c15)) * 0xbf58476d1ce4e5b9;
    return (mixed ^ (mixed >> 32)) & (slots_.size() - 1);
  }
  std::size_t Next(std::size_t slot) const { return (slot + 1) & (slots_.size() - 1); }

  void Grow() {
    slots_.assign(slots_.empty() ? 1024 : 2 * slots_.size(), 0);
    for (std::size_t number = 0; number < keys_.size(); ++number) {
      std::size_t slot = SlotOf(keys_[number]);
      while (slots_[slot] != 0) {
        slot = Next(slot);
      }
      slots_[slot] = static_cast<std::uint32_t>(number + 1);
    }
  }

  std::vector<Hash128> keys_;         // by number
  std::vector<std::uint32_t> slots_;  // a number + 1; 0 is free. A power of two, at most 3/4 full
};

}  // namespace lockstep::sim::explore

#endif  // LOCKSTEP_SIM_EXPLORE_NUMBERING_H_
