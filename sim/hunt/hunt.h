// Many seeds, in several processes, until one fails or the budget is spent.

#ifndef LOCKSTEP_SIM_HUNT_HUNT_H_
#define LOCKSTEP_SIM_HUNT_HUNT_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "core/types.h"
#include "sim/hunt/run_report.h"
#include "sim/hunt/seed_list.h"
#include "sim/plan/generate/draw.h"

namespace lockstep::sim {

struct HuntRecord;

// The kinds of faults that a hunt tries alone at one call of an external program, by name.
struct CallCoverage {
  std::string call;
  std::vector<std::string> tried = {};
  std::vector<std::string> not_triggered = {};  // the run did not repeat that call
  std::vector<std::string> pending = {};  // the run passed before the fault had its full effect
  std::vector<std::string> untried = {};
};

struct Investigation {
  std::string explanation;   // lines for the summary
  bool is_shrunk = false;    // `explanation` has a failure and the command that repeats it
  bool is_sporadic = false;  // the failure was run again, and never repeated
  std::function<void(const std::string& directory)> save = nullptr;  // writes its files
};

// Takes the place of DrawPlan(), the run and the shrinking in a hunt for the bugs of an external program.
class ExternalSubject {
 public:
  virtual ~ExternalSubject() = default;

  // Called in a worker process. Must not throw. The unused faults of the result are the generated ones.
  virtual RunResult Run(std::uint64_t seed) const = 0;
  // Removes the files of a run whose result does not count.
  virtual void Discard(std::uint64_t seed) const = 0;
  // Returns the command line that runs the seed, with those faults that began before `failure`.
  virtual std::string ToRepeat(std::uint64_t seed, const Failure& failure) const = 0;
  // Returns a text that is equal for hunts with the same command line.
  virtual std::string Identity() const = 0;
  virtual std::vector<CallCoverage> Coverage(const HuntRecord& record) const = 0;
  // Shrinks a failure if the options say so.
  virtual Investigation Investigate(std::uint64_t seed, const Failure& failure) const = 0;
};

struct HuntOptions {
  std::uint64_t first_seed = 1;
  // At least one of the two bounds is set; the first that is reached ends the hunt. Both count what
  // was done before a resumed hunt was interrupted.
  std::optional<std::uint64_t> seeds;
  std::optional<Duration> time;
  Budget budget = Budget::kWithin;
  unsigned jobs = 1;
  bool adapts_jobs = false;     // more than `jobs` run while processors and memory are free
  bool double_check = false;    // each seed is run twice: what `run` is made to do
  bool keep_going = false;      // after a failure
  bool require_probes = false;  // a rare state that is never reached is a failure
  bool lists_probes = false;    // the summary counts each fault, operation and probe

  // What is made of failures, in the end: for each cause, the quickest is shrunk, and with a folder
  // to write to its artifacts (hunt_report.h) go there.
  bool shrink = true;
  Duration shrink_time = Seconds(60);  // for each cause
  std::optional<std::string> folder;
  // Goes on with the hunt that the folder holds, if any, where it was.
  bool resume = false;
  bool json = false;  // the summary, to the standard output; all else goes to the standard error

  std::optional<std::string> junit;  // the path of a summary in JUnit's XML

  // A run that takes this long in real time does not end by itself: the longest take seconds.
  Duration seed_time_max = Seconds(300);
  RunFunction run = RunPlan;
  const Application* application = nullptr;  // null: the store itself
  const ExternalSubject* external = nullptr;
  PlanParameters parameters = {};  // in place of the application's defaults

  // If set, every run has this plan, and the hunt's seeds are its run seeds.
  std::optional<Plan> plan = {};
  std::string plan_file = {};  // the path from which `plan` was read

  // If set, the hunt prefers seeds that reach the code changed since this commit. Excludes `resume`.
  std::optional<std::string> changed_since = {};

  // If set, the hunt skips all other seeds. REQUIRES: `first_seed` and `seeds` are its first seed and its size.
  std::optional<SeedList> seed_list = {};
};

Plan HuntedPlan(std::uint64_t seed, const HuntOptions& options);

// How a program of this simulator ends.
enum ExitCode : int {
  kExitClean = 0,
  kExitFailure = 1,  // a guarantee was found broken
  kExitUsage = 2,
  kExitInterrupted = 130,
};

// From now on SIGINT and SIGTERM only set Interrupted(), so that a search can end with a summary.
void CatchInterrupts();
bool Interrupted();
// Returns the first of those signals that has arrived, or 0.
int InterruptSignal();

// Prints progress, each failure with the line that repeats it, and a summary. Ends early, with a
// summary of what was done, on SIGINT and SIGTERM. `program` is how the user calls this one. The
// workers are forked, since SQLite's generator is one for each process; REQUIRES: no thread runs.
// Returns an ExitCode.
int Hunt(const HuntOptions& options, const std::string& program);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_HUNT_HUNT_H_
