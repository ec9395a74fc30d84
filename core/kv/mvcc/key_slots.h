// Bounds the memory that deleted keys leave unusable. jemalloc keeps blocks of one size together in slabs, and one
// remaining key keeps its whole slab. Only keys of a similar length can take the free slots.

#ifndef LOCKSTEP_CORE_KV_MVCC_KEY_SLOTS_H_
#define LOCKSTEP_CORE_KV_MVCC_KEY_SLOTS_H_

#include <algorithm>
#include <cstddef>
#include <numeric>

#include "absl/container/btree_map.h"

namespace lockstep::kv {

class KeySlots {
 public:
  // `bytes` is from Key::AllocatedBytes().
  void Add(std::size_t bytes) {
    Counts& counts = by_size_[bytes];
    ++counts.used;
    SetFree(bytes, counts, counts.free == 0 ? 0 : counts.free - 1);
  }
  void Remove(std::size_t bytes) {
    Counts& counts = by_size_[bytes];
    --counts.used;
    // A slab is the smallest number of pages that its slots fill exactly.
    constexpr std::size_t kSystemPageBytes = 4096;
    const std::size_t slots_per_slab = kSystemPageBytes / std::gcd(bytes, kSystemPageBytes);
    SetFree(bytes, counts, std::min(counts.free + 1, counts.used * (slots_per_slab - 1)));
  }

  // The most that the free slots can take.
  std::size_t free_bytes() const { return free_bytes_; }

 private:
  struct Counts {
    std::size_t used = 0;
    std::size_t free = 0;
  };

  void SetFree(std::size_t bytes, Counts& counts, std::size_t free) {
    free_bytes_ = free_bytes_ - counts.free * bytes + free * bytes;
    counts.free = free;
  }

  absl::btree_map<std::size_t, Counts> by_size_;
  std::size_t free_bytes_ = 0;
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_KEY_SLOTS_H_
