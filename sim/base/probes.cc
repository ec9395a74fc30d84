#include "sim/base/probes.h"

#include <algorithm>

namespace lockstep::sim {

const char* Name(Probe probe) {
#define LOCKSTEP_PROBE_NAME(enumerator, name) name,
  static constexpr const char* kNames[] = {LOCKSTEP_PROBES(LOCKSTEP_PROBE_NAME) "?"};
#undef LOCKSTEP_PROBE_NAME
  return kNames[static_cast<std::size_t>(probe)];
}

std::string NameInPlans(Probe probe) {
  std::string name = Name(probe);
  std::ranges::replace(name, ' ', '-');
  return name;
}

bool MustBeReached(Probe probe) {
  // Reads that are stale because of clocks need a long chain of faults, so dedicated tests cover them.
  return probe != Probe::kHistoryTooHardToCheck && probe != Probe::kLeaseReadStaleByClocks &&
         probe != Probe::kBoundedReadTooOldByClocks && probe != Probe::kCount;
}

}  // namespace lockstep::sim
