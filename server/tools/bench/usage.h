// What processes and the machine used while a load ran, as /proc tells it.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_USAGE_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_USAGE_H_

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace lockstep::server::bench {

struct ServerProcess {
  std::string name;
  pid_t pid = 0;
};

struct Usage {
  struct Process {
    std::string name;
    double cpu_seconds = 0;
    std::uint64_t resident_bytes = 0;  // at the end
    // To disks, as far as the system knows by now; nullopt if it does not let us see.
    std::optional<std::uint64_t> written_bytes;
  };
  double seconds = 0;
  std::vector<Process> servers;
  double client_cpu_seconds = 0;
  // Of all processors, by everything that runs on the machine; what neither the servers nor this
  // process used disturbs the measurement.
  double machine_cpu_seconds = 0;

  double servers_cpu_seconds() const;
  // In processors. 0 if no servers are known, because theirs would be in it.
  double others() const;
};

// Reads the counters twice and gives the difference.
class UsageMeter {
 public:
  explicit UsageMeter(std::vector<ServerProcess> servers) : servers_(std::move(servers)) {}

  // NotFound: a server does not run.
  absl::Status Begin();
  absl::StatusOr<Usage> End() const;

 private:
  absl::StatusOr<Usage> Read() const;

  const std::vector<ServerProcess> servers_;
  Usage begin_;
};

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_USAGE_H_
