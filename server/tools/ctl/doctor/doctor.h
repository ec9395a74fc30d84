// `lockstepctl doctor`: surveys a cluster (requests the status of all members), and reports what is wrong with it.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_DOCTOR_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_DOCTOR_H_

#include <string>
#include <vector>

#include "core/types.h"
#include "net/client.h"
#include "server/tools/ctl/doctor/finding.h"
#include "server/tools/ctl/doctor/survey.h"

namespace lockstep::server::ctl {

// Checks disks, space, certificates, backups and alarms, and compares digests, versions and settings.
Findings CheckMembers(const Survey& survey);

// Checks the quorum, and finds members that are unreachable or lag.
// A member lags if it or its leader says so. A voter also does if, in `latest`, it lacks entries that were committed in
// `first`: that covers a lag that has just begun.
Findings CheckAvailability(const Survey& first, const Survey& latest);

// Returns the findings in `latest`, critical ones first. The earlier survey `first` is the baseline for lag.
Findings Diagnose(const Survey& first, const Survey& latest);

struct Diagnosis {
  Survey survey;  // the last survey
  Findings findings;
};

// Surveys and diagnoses the cluster. While a finding may be transient, it repeats the survey for three election
// timeouts, but at most half of `timeout`. Each request gets a quarter of `timeout`.
Diagnosis Examine(net::Client& client, const std::vector<std::string>& endpoints, Duration timeout);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_DOCTOR_H_
