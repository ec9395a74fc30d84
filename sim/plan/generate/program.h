// Generates the faults for an external program (sim/plan/recording.h).

#ifndef LOCKSTEP_SIM_PLAN_GENERATE_PROGRAM_H_
#define LOCKSTEP_SIM_PLAN_GENERATE_PROGRAM_H_

#include <cstddef>
#include <cstdint>
#include <optional>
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

// One fault at one call site.
struct SingleFault {
  Fault fault;
  // If the call is to be part of a recovery: the earlier fault from which the program recovers.
  std::optional<Fault> cause = {};

  friend bool operator==(const SingleFault&, const SingleFault&) = default;
};

// Returns each variant of each kind of fault at each call site at which it can have an effect. The result begins with
// one site of each. After that, the kinds whose effect depends on the call get the most turns.
std::vector<SingleFault> SingleFaults(const ProgramProfile& profile,
                                      const ProgramPlanOptions& options);

// Distinguishes the single faults of one site: "crash", "revoke-lease rank=2", "lose-request after=break-watch".
std::string NameOfSingleFault(const Fault& fault);

// Returns one fault, one with a second during the recovery from it, or several.
std::vector<Fault> DrawProgramFaults(std::uint64_t seed, const ProgramProfile& profile,
                                     const ProgramPlanOptions& options);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PLAN_GENERATE_PROGRAM_H_
