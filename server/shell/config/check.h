// Checks that the settings do not contradict each other.

#ifndef LOCKSTEP_SERVER_SHELL_CONFIG_CHECK_H_
#define LOCKSTEP_SERVER_SHELL_CONFIG_CHECK_H_

#include "absl/status/status.h"
#include "server/node/base/settings.h"

namespace lockstep::server {

// Validates the constraints between settings. InvalidArgument names the settings at fault.
absl::Status Check(const Settings& settings);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_CONFIG_CHECK_H_
