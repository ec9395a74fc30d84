// A slice is the budget for one kind of work between two calls of Replica::TakeEffects(). It bounds the delay of
// heartbeats. A unit is about the time to visit one key.

#ifndef LOCKSTEP_CORE_REPLICA_SLICE_H_
#define LOCKSTEP_CORE_REPLICA_SLICE_H_

#include <algorithm>
#include <cstdint>
#include <utility>

#include "core/kv/mvcc/work.h"

namespace lockstep {

class Slice {
 public:
  explicit Slice(std::uint64_t units) : units_(units) {}

  std::uint64_t units() const { return units_; }
  std::uint64_t left() const { return units_ - std::min(units_, used_.units); }
  void Use(const kv::Effort& effort) { used_ += effort; }
  // Starts the next slice, and returns the work done in this one.
  kv::Effort Renew() { return std::exchange(used_, {}); }

 private:
  std::uint64_t units_;
  kv::Effort used_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_SLICE_H_
