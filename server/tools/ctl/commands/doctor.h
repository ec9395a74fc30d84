// `lockstepctl doctor`: prints the findings of server/tools/ctl/doctor/.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_DOCTOR_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_DOCTOR_H_

#include "server/tools/ctl/doctor/doctor.h"
#include "server/tools/ctl/output/output.h"

namespace lockstep::server::ctl {

Printed Print(const Diagnosis& diagnosis, bool json);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_DOCTOR_H_
