// Findings in what the members report of themselves. Fields that an earlier release lacks yield none.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_MEMBER_CHECKS_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_MEMBER_CHECKS_H_

#include "server/tools/ctl/doctor/finding.h"
#include "server/tools/ctl/doctor/survey.h"

namespace lockstep::server::ctl {

// Disks, space, certificates, backups and alarms; and digests, versions and settings that differ.
Findings CheckMembers(const Survey& survey);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_MEMBER_CHECKS_H_
