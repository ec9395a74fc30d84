// What a worker process says of a run, and what counts as the same failure.

#ifndef LOCKSTEP_SIM_HUNT_RUN_REPORT_H_
#define LOCKSTEP_SIM_HUNT_RUN_REPORT_H_

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "sim/hunt/worker_pool.h"
#include "sim/world/run.h"

namespace lockstep::sim {

// How a search runs plans; tests put something else in RunPlan()'s place.
using RunFunction = std::function<RunResult(const Plan&, const RunOptions&)>;

// How a hunt runs the seed at this position for an application, whose code may not be deterministic: one in eight
// twice, and each that fails.
RunFunction RunOfApplicationSeed(std::uint64_t position);
// What shows the failure again, which `run` has found.
RunFunction RunThatRepeats(const Failure& failure, const RunFunction& run);

// `result` as bytes for another process of this program, and back.
std::string WriteReport(const RunResult& result);
RunResult ReadReport(std::string_view report);

// Runs `plan`; whatever it throws is a failure of it.
RunResult RunGuarded(const RunFunction& run, const Plan& plan, const RunOptions& options);

// What an order to a worker led to: its report, or a failure that says how the worker died.
RunResult ResultOf(const WorkerPool::Outcome& outcome);
// Likewise for a worker that runs the user's command, whose own crash is no crash of the worker.
RunResult ResultOfCommand(const WorkerPool::Outcome& outcome);

// The properties that a worker's death breaks.
inline constexpr char kCrash[] = "crash";
inline constexpr char kHang[] = "hang";

// Begins the line of a failure's text that has RunResult::starvation.
inline constexpr char kStarvationLine[] = "\nwarning: the host starved ";

// Returns the test that an external program reported as the first to fail, or "".
std::string FailedTestOf(const Failure& failure);

// Returns the rest of the first line after `start`, such as "\nhint: ", in the failure of an external program, or "".
std::string ProgramLineOf(const Failure& failure, const std::string& start);

// What is broken and where, the same for all failures that look alike: the property and the text
// without what differs between runs, its numbers and quoted values; or else the failed test. For an external
// program, also its message and its hint. One line.
std::string CauseOf(const Failure& failure);
// The cause without an external program's message and hint.
std::string CoarseCauseOf(const Failure& failure);
// An external program's message without its values, and the kind of its first hint. Each is "" if there is none.
std::string MessagePatternOf(const Failure& failure);
std::string HintKindOf(const Failure& failure);

// Whether two failures are of one kind: the same property is broken and, since all assertions are
// one property, the same assertion failed.
bool SameWay(const Failure& a, const Failure& b);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_HUNT_RUN_REPORT_H_
