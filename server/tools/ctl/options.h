// Parses lockstepctl's command line: the global flags, and one command of command.h.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_OPTIONS_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_OPTIONS_H_

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/tools/ctl/command.h"

namespace lockstep::server::ctl {

struct Invocation {
  // If set, there is no command: the program prints this text and exits with 0 (--help, --version).
  std::optional<std::string> print;
  Context context;
  std::unique_ptr<Command> command;
};

// `arguments` without the program's name; reads standard input or a file where they say so.
// InvalidArgument is one line for standard error.
absl::StatusOr<Invocation> ParseCommandLine(const std::vector<std::string>& arguments);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_OPTIONS_H_
