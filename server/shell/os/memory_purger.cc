#include "server/shell/os/memory_purger.h"

#include <unistd.h>

#include <algorithm>
#include <cstddef>
#include <fstream>

#include "server/shell/os/system_host.h"

// Null unless the program is linked with jemalloc.
// NOLINTNEXTLINE(readability-identifier-naming)
extern "C" [[gnu::weak]] int mallctl(const char* name, void* old_value, std::size_t* old_size,
                                     void* new_value, std::size_t new_size);

namespace lockstep::server {
namespace {

constexpr char kPurgeAllArenas[] = "arena.4096.purge";  // 4096 is MALLCTL_ARENAS_ALL

// Returns 0 if /proc cannot be read.
std::uint64_t ResidentBytes() {
  std::uint64_t all_pages = 0;
  std::uint64_t resident_pages = 0;
  std::ifstream("/proc/self/statm") >> all_pages >> resident_pages;
  return resident_pages * static_cast<std::uint64_t>(sysconf(_SC_PAGESIZE));
}

}  // namespace

std::unique_ptr<PeriodicTask> StartMemoryPurger(std::uint64_t ceiling_bytes) {
  if (mallctl == nullptr) {
    return nullptr;
  }
  // The time to fill the last quarter at 1 MiB per millisecond.
  const auto pause_ms = std::clamp<std::uint64_t>((ceiling_bytes / 4) >> 20, 20, 1000);
  return std::make_unique<PeriodicTask>(SystemHost().environment, "purge",
                                        Milliseconds(static_cast<std::int64_t>(pause_ms)),
                                        PeriodicTask::First::kAfterPause, [ceiling_bytes] {
                                          if (ResidentBytes() > ceiling_bytes / 4 * 3) {
                                            mallctl(kPurgeAllArenas, nullptr, nullptr, nullptr, 0);
                                          }
                                        });
}

}  // namespace lockstep::server
