// The summary of a hunt in JUnit's XML, which CI servers display.

#ifndef LOCKSTEP_SIM_HUNT_JUNIT_REPORT_H_
#define LOCKSTEP_SIM_HUNT_JUNIT_REPORT_H_

#include <string>

#include "sim/hunt/hunt_report.h"

namespace lockstep::sim {

// Has a failed case for each cause, and one case for all seeds that passed.
std::string JunitReport(const HuntSummary& summary);
// For a hunt that has no summary.
std::string JunitErrorReport(const std::string& error);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_HUNT_JUNIT_REPORT_H_
