// Generates the faults for an external program (sim/plan/recording.h).

#ifndef LOCKSTEP_SIM_PLAN_GENERATE_PROGRAM_H_
#define LOCKSTEP_SIM_PLAN_GENERATE_PROGRAM_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "core/types.h"
#include "sim/plan/fault.h"
#include "sim/plan/plan.h"
#include "sim/program/profile.h"

namespace lockstep::sim {

// Each group includes those before it.
enum class FaultGroup : std::uint8_t {
  kTransparent,  // a client library should hide these from its caller
  kDefault,      // a correct program survives these
  kAll,          // also those that break etcd's guarantees, or need an operator
};
std::vector<FaultKind> GeneratedProgramFaults(FaultGroup group);

// A long outage outlasts a TTL or a timeout by this much.
inline constexpr Duration kOutageMargin = Seconds(2);

struct ProgramPlanOptions {
  std::int64_t nodes = 3;
  std::vector<FaultKind> kinds = {};
  std::string prefix = {};  // only requests for these keys trigger faults
  // No fault lasts longer, except that a lease may lose its keep-alives for its whole TTL.
  Duration outage_max = Seconds(15);
};

// Returns a plan without faults. The cluster is the same for all seeds, so that the faults alone repeat a failure.
Plan HealthyProgramPlan(std::int64_t nodes);

// Returns the faults of a seed for a program whose calls are unknown.
std::vector<Fault> DrawProgramFaults(std::uint64_t seed, const ProgramPlanOptions& options);

// Returns one fault of each kind at each call site at which it can have an effect, and one more for each rank of a lease
// where several leases exist. Any prefix of the result covers the kinds, the ranks and the sites evenly.
std::vector<Fault> SingleFaults(const ProgramProfile& profile, const ProgramPlanOptions& options);

// Distinguishes the single faults of one site: "crash", "revoke-lease rank=2".
std::string NameOfSingleFault(const Fault& fault);

// Returns one fault, one with a second during the recovery from it, or several.
std::vector<Fault> DrawProgramFaults(std::uint64_t seed, const ProgramProfile& profile,
                                     const ProgramPlanOptions& options);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PLAN_GENERATE_PROGRAM_H_
