// Reads settings from flags and from a configuration file: a setting's flag is --NAME, its key in
// the TOML file is NAME, and both take the same values. Flags override the file; a list given by
// flags replaces the file's whole list.

#ifndef LOCKSTEP_SERVER_SHELL_CONFIG_COMMAND_LINE_H_
#define LOCKSTEP_SERVER_SHELL_CONFIG_COMMAND_LINE_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/node/base/settings.h"

namespace lockstep::server {

// A parsed command line.
struct Invocation {
  // If set, print this text to standard output and exit successfully (--help, --version).
  std::optional<std::string> print;
  bool checks_only = false;  // --check-config
  Settings settings;         // checked; meaningful unless `print` is set
};

// `arguments` excludes the program's name. An error is InvalidArgument, with one line for standard error.
absl::StatusOr<Invocation> ParseCommandLine(const std::vector<std::string>& arguments);

// Reads `path` into `settings`. InvalidArgument has the form "FILE:LINE: what is wrong".
absl::Status ReadConfigFile(const std::string& path, Settings* settings);

// Validates the constraints between settings. InvalidArgument names the settings at fault.
absl::Status Check(const Settings& settings);

// Describes lockstepd's exit codes (server/node/base/exit_codes.h) for --help.
std::string DescribeExitCodes();

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_CONFIG_COMMAND_LINE_H_
