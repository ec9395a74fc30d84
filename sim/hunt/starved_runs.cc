#include "sim/hunt/starved_runs.h"

#include <algorithm>
#include <utility>

namespace lockstep::sim {

bool StarvedRuns::Defer(std::uint64_t id, const RunResult& result, const WorkerPool& pool) {
  Deferred& run = deferred_[id];
  if (result.starvation.empty() || run.repeats == kStarvedRepeatsMax) {
    deferred_.erase(id);
    return false;
  }
  run.jobs_max = ++run.repeats == kStarvedRepeatsMax ? 1 : pool.busy_workers() / 2 + 1;
  run.is_waiting = true;
  return true;
}

bool StarvedRuns::HasRoomIn(const WorkerPool& pool) const {
  return pool.HasIdle() && std::ranges::all_of(deferred_, [&pool](const auto& each) {
           return pool.busy_workers() < each.second.jobs_max;
         });
}

bool StarvedRuns::has_waiting() const {
  return std::ranges::any_of(deferred_, [](const auto& each) { return each.second.is_waiting; });
}

std::optional<std::uint64_t> StarvedRuns::TakeNext() {
  for (auto& [id, run] : deferred_) {
    if (std::exchange(run.is_waiting, false)) {
      return id;
    }
  }
  return std::nullopt;
}

}  // namespace lockstep::sim
