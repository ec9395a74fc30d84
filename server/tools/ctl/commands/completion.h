// Completion of lockstepctl's command line, made of the same declarations as its parsing and its --help.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_COMPLETION_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_COMPLETION_H_

#include <CLI/CLI.hpp>
#include <string>

#include "absl/status/statusor.h"

namespace lockstep::server::ctl {

// A script for `shell`: bash, zsh or fish. InvalidArgument: it is none of them.
absl::StatusOr<std::string> CompletionScript(const CLI::App& app, const std::string& shell);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_COMMANDS_COMPLETION_H_
