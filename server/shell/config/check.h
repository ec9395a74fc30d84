// Checks that the settings do not contradict each other.

#ifndef LOCKSTEP_SERVER_SHELL_CONFIG_CHECK_H_
#define LOCKSTEP_SERVER_SHELL_CONFIG_CHECK_H_

#include "absl/status/status.h"
#include "server/node/base/settings.h"

namespace lockstep::server {

// What only holds or fails for the settings together. InvalidArgument names the settings at fault.
absl::Status Check(const Settings& settings);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_CONFIG_CHECK_H_
