// Returns freed memory to the system early while the process is near its ceiling.

#ifndef LOCKSTEP_SERVER_SHELL_OS_MEMORY_PURGER_H_
#define LOCKSTEP_SERVER_SHELL_OS_MEMORY_PURGER_H_

#include <cstdint>
#include <memory>

#include "server/node/runtime/periodic_task.h"

namespace lockstep::server {

// jemalloc keeps freed pages for seconds, which saves page faults. After a large delete they can be a third of a small
// ceiling. The returned task releases them whenever more than three quarters of `ceiling_bytes` are resident.
// Returns null if the program uses another allocator.
std::unique_ptr<PeriodicTask> StartMemoryPurger(std::uint64_t ceiling_bytes);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_MEMORY_PURGER_H_
