// Determines the process's memory limit, compares the real heap with the ledger, and returns freed memory to the system
// early near the limit.

#ifndef LOCKSTEP_SERVER_SHELL_OS_MEMORY_H_
#define LOCKSTEP_SERVER_SHELL_OS_MEMORY_H_

#include <cstdint>
#include <filesystem>

#include "core/admission/ledger.h"

namespace lockstep::server {

// Returns the minimum of the machine's memory and the limits of the process's cgroup and its ancestors (v1 or v2).
// Reads /proc and /sys under `root`.
std::uint64_t MemoryLimit(const std::filesystem::path& root = "/");

// The default of memory-bytes-max. It leaves a fifth of MemoryLimit() to the kernel, which charges a cgroup for the
// buffers of its sockets too.
std::uint64_t DefaultMemoryCeiling(const std::filesystem::path& root = "/");

// jemalloc keeps freed pages for seconds, which saves page faults. After a large delete they can be a third of a small
// ceiling. Once three quarters of `ceiling_bytes` are resident, a background thread makes each thread release what it
// frees, so that the limit no longer depends on when that thread runs. It lasts until the process exits.
// Does nothing if the program uses another allocator.
void StartMemoryPurger(std::uint64_t ceiling_bytes);

// While this exists, the same thread sets the shortfall of `ledger` from jemalloc's statistics. A process has one heap,
// so only the newest of these has an effect.
class HeapComparison {
 public:
  explicit HeapComparison(MemoryLedger* ledger);
  ~HeapComparison();
  HeapComparison(const HeapComparison&) = delete;
  HeapComparison& operator=(const HeapComparison&) = delete;

 private:
  MemoryLedger* const ledger_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_MEMORY_H_
