#include "server/node_main.h"

#include <iostream>
#include <string>
#include <string_view>
#include <vector>

#include "server/node/base/exit_codes.h"
#include "server/shell/daemon/daemon.h"
#include "server/tools/ctl/options.h"
#include "server/tools/ctl/output/output.h"
#include "storage/file/standard_files.h"

namespace lockstep::server {
namespace {

// Runs before static initializers, because gRPC's library opens files before main() begins.
[[gnu::used,
  gnu::section(".preinit_array")]] void (*const first)() = &storage::ReserveStandardDescriptors;

ctl::Printed RecoverWith(const StateMachineType& state_machine,
                         const std::vector<std::string>& arguments) {
  absl::StatusOr<ctl::Invocation> invocation = ctl::ParseCommandLine(arguments);
  if (!invocation.ok()) {
    return {ctl::ExitCode::kUsage, "", std::string(invocation.status().message()) + "\n"};
  }
  if (invocation->print) {
    return {ctl::ExitCode::kOk, *invocation->print, ""};
  }
  invocation->context.state_machine = &state_machine;
  return invocation->command->Run(invocation->context);
}

}  // namespace

int NodeMain(int argc, char** argv, const StateMachineType& state_machine) {
  if (const std::string problem = Validate(state_machine); !problem.empty()) {
    std::cerr << argv[0] << ": " << problem << "\n";
    return static_cast<int>(ExitCode::kUsage);
  }
  if (argc < 2 || std::string_view(argv[1]) != "recover") {
    return RunDaemon(argc, argv, &state_machine);
  }
  const ctl::Printed printed = RecoverWith(state_machine, {argv + 1, argv + argc});
  std::cout << printed.out;
  std::cerr << printed.err;
  return static_cast<int>(printed.code);
}

}  // namespace lockstep::server
