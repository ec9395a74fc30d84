// `lockstepctl doctor`: surveys a cluster, and reports what is wrong with it.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_DOCTOR_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_DOCTOR_H_

#include <string>
#include <vector>

#include "core/types.h"
#include "net/client.h"
#include "server/tools/ctl/doctor/finding.h"
#include "server/tools/ctl/doctor/survey.h"

namespace lockstep::server::ctl {

// The findings in `latest`, the critical ones first. `first` shows who lags.
Findings Diagnose(const Survey& first, const Survey& latest);

struct Diagnosis {
  Survey survey;  // the last one
  Findings findings;
};

// While a finding may pass, it repeats the survey: for three election timeouts, and at most half of
// `timeout`. Each request gets a quarter of `timeout`.
Diagnosis Examine(net::Client& client, const std::vector<std::string>& endpoints, Duration timeout);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_DOCTOR_H_
