// What people and programs are told of a hunt, and the artifacts of each failure.

#ifndef LOCKSTEP_SIM_HUNT_HUNT_REPORT_H_
#define LOCKSTEP_SIM_HUNT_HUNT_REPORT_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/hunt/changed_code.h"
#include "sim/hunt/hunt.h"
#include "sim/hunt/hunt_record.h"
#include "sim/hunt/shrink.h"

namespace lockstep::sim {

// A cause, and what was made of its quickest failure.
struct Finding {
  FailureGroup cause;
  std::optional<ShrinkResult> shrunk;
  std::string folder;             // the artifact directory; empty without --out
  std::string explanation;        // further lines of the summary
  bool explains_failure = false;  // they have a shrunk failure, and the command that repeats it

  const HuntFailure& quickest() const { return cause.failures.front(); }
};

// "seed 17", with what else it takes to draw its plan; and the line to paste that repeats it.
std::string NameOf(const HuntFailure& failure, const HuntOptions& options);
std::string ToRepeat(const HuntFailure& failure, const HuntOptions& options,
                     const std::string& program);

// What a hunt with HuntOptions::changed_since has reached.
struct ChangeCoverage {
  ChangedCode code;
  std::vector<std::uint64_t> reach_counts;  // the number of seeds for each of the lines
  std::uint64_t reaching_seeds = 0;         // those that reached any
};

struct HuntSummary {
  const HuntRecord& record;
  std::vector<Finding> findings;
  const HuntOptions& options;
  const std::string& program;
  bool interrupted = false;
  ChangeCoverage change = {};

  struct Ending {
    const char* word;
    ExitCode code;
  };
  Ending Verdict() const;
  // What was found and the figures, ending with the verdict.
  std::string Text() const;
  // The same as one JSON object.
  std::string JsonLine() const;
  // Only the findings about an external program, each once and with its shortest command, for the output of a test.
  std::string Failures() const;
};

// Writes the artifacts of a finding to its folder, which is made if need be:
//   plan.txt     the plan of the quickest seed
//   shrunk.txt   the smallest plan that fails the same way, if it was looked for
//   output.txt   what failed, and the trace of the shrunk plan, else of the plan
//   story.html   the page of the same run
//   repeat.txt   the lines to paste
// Runs the plan in a process of its own.
void WriteArtifacts(const Finding& finding, const HuntOptions& options, const std::string& program);

// Puts `text` in the place of a file at once: after a crash, it has the old text or the new. Throws
// std::runtime_error.
void ReplaceFile(const std::string& path, const std::string& text);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_HUNT_HUNT_REPORT_H_
