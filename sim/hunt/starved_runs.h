// Decides whether to repeat a run that has failed while the host starved it, and how many others may run beside it.

#ifndef LOCKSTEP_SIM_HUNT_STARVED_RUNS_H_
#define LOCKSTEP_SIM_HUNT_STARVED_RUNS_H_

#include <cstdint>
#include <map>
#include <optional>

#include "sim/hunt/worker_pool.h"
#include "sim/world/run.h"

namespace lockstep::sim {

// The first repeat shares the machine with half as many runs as before, and the last one with none.
inline constexpr int kStarvedRepeatsMax = 2;

// `id` is that of an order to the pool.
class StarvedRuns {
 public:
  // Call it with each result. Returns true if the result does not count, because TakeNext() will return its `id`.
  bool Defer(std::uint64_t id, const RunResult& result, const WorkerPool& pool);
  // Whether any run may begin now.
  bool HasRoomIn(const WorkerPool& pool) const;
  bool has_waiting() const;
  // Returns a run to repeat. These go before all others.
  std::optional<std::uint64_t> TakeNext();

 private:
  struct Deferred {
    int repeats = 0;
    unsigned jobs_max = 0;
    bool is_waiting = false;
  };

  std::map<std::uint64_t, Deferred> deferred_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_HUNT_STARVED_RUNS_H_
