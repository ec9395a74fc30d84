// Findings about the quorum, and about members that are unreachable or lag. A survey holds the status of all members at
// one time.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_AVAILABILITY_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_AVAILABILITY_H_

#include "server/tools/ctl/doctor/finding.h"
#include "server/tools/ctl/doctor/survey.h"

namespace lockstep::server::ctl {

// A voter lags if, in `latest`, it lacks entries that were committed in `first`.
Findings CheckAvailability(const Survey& first, const Survey& latest);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_AVAILABILITY_H_
