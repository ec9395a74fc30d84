// The command line of lockstep-sim and of the simulators of applications, and its commands. Every
// function that returns an int returns an ExitCode (sim/hunt/hunt.h). `program` is how the user
// calls this one.

#ifndef LOCKSTEP_SIM_CLI_COMMANDS_H_
#define LOCKSTEP_SIM_CLI_COMMANDS_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

#include "core/types.h"
#include "sim/application.h"
#include "sim/explore/bounds.h"
#include "sim/plan/generate/draw.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

// `application` is null for lockstep-sim.
int RunProgram(int argc, char** argv, const Application* application);

// Invalid arguments or input: RunProgram() prints the message and returns kExitUsage.
struct UsageError : std::runtime_error {
  using std::runtime_error::runtime_error;
};

struct PlanSource {
  std::optional<std::uint64_t> seed;  // one of these two is set
  std::optional<std::string> file;    // sim/plan/format/text.h
  Budget budget = Budget::kWithin;    // of the seed's plan
  const Application* application = nullptr;
};
// Throws UsageError if the file holds no plan.
Plan LoadPlan(const PlanSource& source);

struct RunCommand {
  PlanSource plan;
  bool trace = false;
  bool show_plan = false;
  bool double_check = false;
  std::optional<std::string> history_file;  // to write the history to
  std::optional<std::string> trace_json;    // file for the trace as JSON lines; "-" is stdout
  std::optional<std::string> html;          // file for the story of the run, as a page
  std::optional<std::uint64_t> stop_at;
};
// Prints what the run was and what it did.
int Run(const RunCommand& command, const std::string& program);

struct BenchmarkCommand {
  std::uint64_t seed = 1;
  std::int64_t operations_per_second = 20;
  std::int64_t seconds = 3000;  // simulated, at least
};
// Measures how fast five-node clusters are simulated with the faults and settings that hunts draw:
// plan after plan, from `seed` on, one after the other.
int Benchmark(const BenchmarkCommand& command);

struct ShrinkCommand {
  PlanSource plan;
  unsigned jobs = 1;
  Duration time = Seconds(120);
  bool double_check = false;            // the failure is that two runs differ
  std::optional<std::string> out_file;  // for the plan; else it is printed
  bool json = false;                    // prints the result as one JSON object instead
};
// Progress goes to the standard error. Clean if a plan was found that fails; a usage error if the
// plan given does not.
int ShrinkAndTell(const ShrinkCommand& command, const std::string& program);

namespace explore {

struct ExploreCommand {
  std::vector<std::string> scopes;  // empty: all
  bool list = false;                // prints the scopes and their bounds
  // Each replaces one of the scopes' own bounds; that of nodes only suits scopes that begin with
  // nodes that never ran.
  std::vector<std::function<void(Bounds&)>> overrides;
  std::string override_flags;              // the same as text, each after a space
  std::uint64_t states = 200'000'000;      // of one scope
  std::uint64_t memory_megabytes = 8'192;  // of the process
  std::optional<Duration> time;            // of one processor, for each scope
};
// Prints what was explored, and the shortest way to the first guarantee that was found broken.
int Explore(const ExploreCommand& command, const std::string& program);

}  // namespace explore
}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CLI_COMMANDS_H_
