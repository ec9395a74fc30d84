// Chooses the event loop for a new connection. A connection stays on its loop, so the choice considers what the loops'
// connections cost now, and not only their number: one client of a hundred may send most requests.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_LOOP_LOAD_H_
#define LOCKSTEP_SERVER_SHELL_RPC_LOOP_LOAD_H_

#include <cstddef>
#include <cstdint>
#include <span>

#include "core/types.h"

namespace lockstep::server::rpc {

// Measures how busy a thread is. The weight of past work halves every second. Not thread-safe.
class BusyMeter {
 public:
  // Records work that has ended at `now`.
  void Add(Duration work, Instant now);
  // Returns about 1 for a thread that never waits, and 0 for an idle one.
  double Utilization(Instant now) const;

 private:
  std::int64_t WorkAt(std::int64_t second) const;

  std::int64_t work_ns_ = 0;
  std::int64_t second_ = 0;  // of the last Add()
};

struct LoopLoad {
  double utilization = 0;
  std::size_t connections = 0;
};

// Returns the index of the loop that should get the next connection. REQUIRES: `loops` is not empty.
std::size_t LeastLoaded(std::span<const LoopLoad> loops);

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_LOOP_LOAD_H_
