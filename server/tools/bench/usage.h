// Measures elapsed time, and the CPU time, memory and disk writes of local processes during a load.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_USAGE_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_USAGE_H_

#include <sys/types.h>

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "core/types.h"

namespace lockstep::server::bench {

// Reads this process's monotonic clock.
inline Instant Now() {
  return {std::chrono::duration_cast<std::chrono::nanoseconds>(
              std::chrono::steady_clock::now().time_since_epoch())
              .count()};
}

inline double ToSeconds(Duration duration) { return static_cast<double>(duration.ns) * 1e-9; }

// Sleeps. Returns Cancelled after an interrupt.
absl::Status Pause(Duration duration);

enum class MemberRole : std::uint8_t { kUnknown, kLeader, kFollower };
// Returns "leader", "follower" or "".
const char* NameOf(MemberRole role);

struct ServerProcess {
  std::string name;
  pid_t pid = 0;
  MemberRole role = MemberRole::kUnknown;
};

struct Usage {
  struct Thread {
    pid_t id = 0;
    std::string name;
    double cpu_seconds = 0;
  };
  struct Process {
    std::string name;
    MemberRole role = MemberRole::kUnknown;
    double cpu_seconds = 0;
    std::uint64_t resident_bytes = 0;  // at the end
    // write_bytes of /proc/PID/io; nullopt if that file is not readable.
    std::optional<std::uint64_t> written_bytes;
    std::vector<Thread> threads;  // those that are running at the end
  };
  double seconds = 0;
  std::vector<Process> servers;
  double client_cpu_seconds = 0;  // of this process, and of its children that have exited
  // The CPU time of everything on the machine.
  double machine_cpu_seconds = 0;

  double servers_cpu_seconds() const;
  double servers_resident_bytes() const;
  // Returns the average number of processors that other programs used; 0 if the servers' processes are unknown.
  double other_processors() const;
};

// All functions return NotFound if a server is not running.
class UsageMeter {
 public:
  explicit UsageMeter(std::vector<ServerProcess> servers) : servers_(std::move(servers)) {}

  // Returns the current values of the counters.
  absl::StatusOr<Usage> Read() const;
  absl::Status Begin();
  // Returns the usage since Begin().
  absl::StatusOr<Usage> End() const;

 private:
  const std::vector<ServerProcess> servers_;
  Usage begin_;
};

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_USAGE_H_
