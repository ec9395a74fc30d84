// How much work of one kind a replica may still do before its effects are taken, and heartbeats leave with them.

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
  // Starts the next slice, and returns what this one was used for.
  kv::Effort Renew() { return std::exchange(used_, {}); }

 private:
  std::uint64_t units_;
  kv::Effort used_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_SLICE_H_
