// Summarizes the CPU time of servers' threads by kind. The busiest thread limits a member on many cores.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_THREAD_COSTS_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_THREAD_COSTS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "server/tools/bench/usage.h"

namespace lockstep::server::bench {

// The threads of a member whose names differ at most in a trailing number, such as clients-1 and clients-2.
struct ThreadKind {
  std::string name;  // without the number
  std::size_t threads = 0;
  double cpu_seconds = 0;          // of all of them
  double busiest_cpu_seconds = 0;  // of one
};

// Averages over members and measurements.
class ThreadCosts {
 public:
  // Adds one member's usage in a measurement with `operations` in the whole cluster.
  void Add(const Usage::Process& server, std::uint64_t operations);

  // Returns a member's time for one operation, the most expensive kind first. Empty without operations.
  std::vector<ThreadKind> PerOperation() const;
  // Formats that in microseconds: "clients 24.9 (2 threads, busiest 13.0), core 20.0". Omits kinds that round to 0.
  std::string ToString() const;

 private:
  std::map<std::string, ThreadKind> kinds_;
  std::uint64_t operations_ = 0;
};

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_THREAD_COSTS_H_
