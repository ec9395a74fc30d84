#include "server/shell/os/memory.h"

#include <pthread.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <ctime>
#include <fstream>
#include <optional>
#include <string>
#include <thread>
#include <utility>

#include "core/admission/budget.h"
#include "core/admission/shortfall.h"
#include "net/shell/mutex.h"
#include "server/shell/os/cgroup.h"
#include "server/shell/os/system_host.h"

// Null unless the program is linked with jemalloc.
// NOLINTNEXTLINE(readability-identifier-naming)
extern "C" [[gnu::weak]] int mallctl(const char* name, void* old_value, std::size_t* old_size,
                                     void* new_value, std::size_t new_size);

namespace lockstep::server {
namespace {

namespace fs = std::filesystem;

template <class Value>
Value AllocatorSetting(const char* name) {
  Value value = 0;
  std::size_t size = sizeof(value);
  return mallctl(name, &value, &size, nullptr, 0) == 0 ? value : 0;
}

// Sets how long jemalloc keeps freed pages. Those that it has now are released, unless the time is unlimited.
void SetDecay(ssize_t milliseconds) {
  for (auto arena = AllocatorSetting<unsigned>("arenas.narenas"); arena-- > 0;) {
    const std::string name = "arena." + std::to_string(arena) + ".dirty_decay_ms";
    mallctl(name.c_str(), nullptr, nullptr, &milliseconds,
            sizeof(milliseconds));  // fails for an unused arena
  }
}

// Returns 0 if /proc cannot be read.
std::uint64_t ResidentBytes() {
  std::uint64_t all_pages = 0;
  std::uint64_t resident_pages = 0;
  std::ifstream("/proc/self/statm") >> all_pages >> resident_pages;
  return resident_pages * static_cast<std::uint64_t>(sysconf(_SC_PAGESIZE));
}

// Free pages and fragmentation do not count: they would outlast their cause. Nor does more than is resident, because
// a buffer may be reserved and never touched.
std::uint64_t HeapBytes(std::uint64_t resident_bytes) {
  std::uint64_t epoch = 1;
  mallctl("epoch", nullptr, nullptr, &epoch, sizeof(epoch));  // refreshes the statistics
  return std::min<std::uint64_t>(AllocatorSetting<std::size_t>("stats.allocated"), resident_bytes);
}

// Connects a HeapComparison with the purger's thread. Thread-safe.
class ComparedLedger {
 public:
  // It is never destroyed, because that thread outlives main().
  static ComparedLedger& Instance() {
    static auto* const instance = new ComparedLedger();
    return *instance;
  }

  void Attach(MemoryLedger* ledger) {
    const net::MutexLock lock(mutex_);
    ledger_ = ledger;
    tracker_.emplace(ledger);
  }
  void Detach(const MemoryLedger* ledger) {
    const net::MutexLock lock(mutex_);
    if (ledger_ == ledger) {
      tracker_.reset();
    }
  }
  // Returns whether the heap exceeds the estimates.
  bool Measure(std::uint64_t resident_bytes) {
    const std::chrono::nanoseconds now = std::chrono::steady_clock::now().time_since_epoch();
    const net::MutexLock lock(mutex_);
    return tracker_ && tracker_->Measure([resident_bytes] { return HeapBytes(resident_bytes); },
                                         Instant{now.count()});
  }

 private:
  net::Mutex mutex_;
  const MemoryLedger* ledger_ ABSL_GUARDED_BY(mutex_) = nullptr;
  std::optional<ShortfallTracker> tracker_ ABSL_GUARDED_BY(mutex_);
};

// Memory grows only while the process runs, so an idle one need not measure it.
void SleepForCpuTime(std::chrono::milliseconds time) {
  const timespec duration{.tv_sec = time.count() / 1000,
                          .tv_nsec = time.count() % 1000 * 1'000'000};
  if (clock_nanosleep(CLOCK_PROCESS_CPUTIME_ID, 0, &duration, nullptr) != 0) {
    std::this_thread::sleep_for(time);  // some sandboxes lack that clock
  }
}

[[noreturn]] void PurgeNearCeiling(std::uint64_t ceiling_bytes) {
  pthread_setname_np(pthread_self(), "purge");
  const Budget budget(ceiling_bytes);
  // The time to fill the rest at 1 MiB per millisecond.
  const std::chrono::milliseconds pause(
      std::clamp<std::uint64_t>((budget.limit - budget.purge_above) >> 20, 20, 1000));
  constexpr std::chrono::milliseconds kPauseDuringShortfall(50);
  bool is_near = false;
  bool is_short = false;
  while (true) {
    if (is_short) {
      std::this_thread::sleep_for(kPauseDuringShortfall);  // freeing memory may take no CPU time
    } else {
      SleepForCpuTime(pause);
    }
    const std::uint64_t resident_bytes = ResidentBytes();
    is_short = ComparedLedger::Instance().Measure(resident_bytes);
    if (resident_bytes > (is_near ? budget.purge_until : budget.purge_above)) {
      is_near = true;
      SetDecay(0);
    } else if (std::exchange(is_near, false)) {
      SetDecay(AllocatorSetting<ssize_t>("opt.dirty_decay_ms"));
    }
  }
}

}  // namespace

std::uint64_t MemoryLimit(const fs::path& root) {
  std::uint64_t limit = static_cast<std::uint64_t>(sysconf(_SC_PHYS_PAGES)) *
                        static_cast<std::uint64_t>(sysconf(_SC_PAGESIZE));
  for (const fs::path& directory : CgroupDirectories("memory", root)) {
    for (const char* const file : {"memory.max", "memory.high", "memory.limit_in_bytes"}) {
      std::ifstream in(directory / file);
      if (std::uint64_t bytes = 0; in >> bytes && bytes > 0) {  // skips "max"
        limit = std::min(limit, bytes);
      }
    }
    // With cgroup v1, this includes the limits of ancestors that a container cannot see.
    std::ifstream statistics(directory / "memory.stat");
    std::string name;
    for (std::uint64_t bytes = 0; statistics >> name >> bytes;) {
      if (name == "hierarchical_memory_limit" && bytes > 0) {
        limit = std::min(limit, bytes);
      }
    }
  }
  return limit;
}

std::uint64_t DefaultMemoryCeiling(const fs::path& root) { return MemoryLimit(root) / 5 * 4; }

void StartMemoryPurger(std::uint64_t ceiling_bytes) {
  if (mallctl != nullptr) {
    std::thread(PurgeNearCeiling, ceiling_bytes).detach();
  }
}

HeapComparison::HeapComparison(MemoryLedger* ledger) : ledger_(ledger) {
  ComparedLedger::Instance().Attach(ledger);
}

HeapComparison::~HeapComparison() { ComparedLedger::Instance().Detach(ledger_); }

}  // namespace lockstep::server
