// A CPU cache prefetch hint.

#ifndef LOCKSTEP_CORE_KV_MVCC_PREFETCH_H_
#define LOCKSTEP_CORE_KV_MVCC_PREFETCH_H_

#include <cstddef>

namespace lockstep::kv {

// Reads nothing, and so `bytes` may reach beyond the object. REQUIRES: 0 < bytes <= 64, a cache line.
inline void Prefetch(const void* begin, std::size_t bytes) {
  __builtin_prefetch(begin);
  __builtin_prefetch(static_cast<const char*>(begin) + bytes - 1);
  // Otherwise gcc treats the function as free of effects, and drops its calls.
  asm volatile("");
}

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_PREFETCH_H_
