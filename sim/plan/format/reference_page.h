// Generates the reference of the plan format from the tables that define it. A plan lists the settings, faults and
// client operations of one simulated run.

#ifndef LOCKSTEP_SIM_PLAN_FORMAT_REFERENCE_PAGE_H_
#define LOCKSTEP_SIM_PLAN_FORMAT_REFERENCE_PAGE_H_

#include <string>

namespace lockstep::sim {

// Returns Markdown. A test compares it with docs/simulator/plans.md.
std::string PlanReferencePage();

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PLAN_FORMAT_REFERENCE_PAGE_H_
