// Translates etcd's flags, environment variables and configuration file to lockstepd's settings.

#ifndef LOCKSTEP_SERVER_SHELL_CONFIG_ETCD_COMMAND_LINE_H_
#define LOCKSTEP_SERVER_SHELL_CONFIG_ETCD_COMMAND_LINE_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/shell/config/command_line.h"
#include "server/shell/config/etcd/values.h"

namespace lockstep::server::etcd {

// `arguments` excludes the program's name, and `environment` holds "NAME=VALUE" strings. An error is InvalidArgument,
// with one line for standard error.
absl::StatusOr<Invocation> ParseCommandLine(const std::vector<std::string>& arguments,
                                            const std::vector<std::string>& environment);

// Returns validated settings, or InvalidArgument that names the flag at fault.
absl::StatusOr<Settings> SettingsOf(const Values& values);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_SHELL_CONFIG_ETCD_COMMAND_LINE_H_
