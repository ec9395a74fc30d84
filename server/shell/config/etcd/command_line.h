// lockstepd as etcd: takes etcd's flags, variables and configuration file for its own settings.

#ifndef LOCKSTEP_SERVER_SHELL_CONFIG_ETCD_COMMAND_LINE_H_
#define LOCKSTEP_SERVER_SHELL_CONFIG_ETCD_COMMAND_LINE_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/shell/config/command_line.h"
#include "server/shell/config/etcd/values.h"

namespace lockstep::server::etcd {

// `arguments` without the program's name, and the variables as "NAME=VALUE". InvalidArgument is one line
// for standard error.
absl::StatusOr<Invocation> ParseCommandLine(const std::vector<std::string>& arguments,
                                            const std::vector<std::string>& environment);

// InvalidArgument names the flag at fault. Otherwise Check() of the settings is OK.
absl::StatusOr<Settings> SettingsOf(const Values& values);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_SHELL_CONFIG_ETCD_COMMAND_LINE_H_
