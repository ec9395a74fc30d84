// Checks the status that each member reports. Fields that an earlier release lacks yield no finding.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_MEMBER_CHECKS_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_MEMBER_CHECKS_H_

#include "server/tools/ctl/doctor/finding.h"
#include "server/tools/ctl/doctor/survey.h"

namespace lockstep::server::ctl {

// Checks disks, space, certificates, backups and alarms, and compares digests (hashes of the data), versions and
// settings.
Findings CheckMembers(const Survey& survey);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_MEMBER_CHECKS_H_
