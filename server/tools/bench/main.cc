// lockstep-bench: loads a key-value store and measures it.

#include <csignal>
#include <iostream>
#include <string>
#include <variant>
#include <vector>

#include "server/shell/os/interrupt.h"
#include "server/tools/bench/commands.h"
#include "server/tools/bench/options.h"

namespace lockstep::server::bench {
namespace {

int Main(const std::vector<std::string>& arguments) {
  const absl::StatusOr<Invocation> invocation = ParseCommandLine(arguments);
  if (!invocation.ok()) {
    std::cerr << "lockstep-bench: " << std::string(invocation.status().message()) << "\n";
    return static_cast<int>(ExitCode::kUsage);
  }
  if (invocation->print) {
    std::cout << *invocation->print << std::flush;
    return static_cast<int>(std::cout ? ExitCode::kOk : ExitCode::kFailed);
  }
  CatchInterrupts();
  const auto* const run = std::get_if<RunCommand>(&invocation->command);
  const ExitCode code =
      run != nullptr ? Run(*run, invocation->json)
                     : Compare(std::get<CompareCommand>(invocation->command), invocation->json);
  if (const int number = InterruptedBy(); number != 0) {
    std::signal(number, SIG_DFL);  // the parent sees the signal in the exit status
    std::raise(number);
  }
  return static_cast<int>(code);
}

}  // namespace
}  // namespace lockstep::server::bench

int main(int argc, char** argv) {
  return lockstep::server::bench::Main(std::vector<std::string>(argv + 1, argv + argc));
}
