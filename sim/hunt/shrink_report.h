// What shrinking came to, in words, as a plan's text and as JSON.

#ifndef LOCKSTEP_SIM_HUNT_SHRINK_REPORT_H_
#define LOCKSTEP_SIM_HUNT_SHRINK_REPORT_H_

#include <string>

#include "sim/hunt/shrink.h"

namespace lockstep::sim {

// The plan's text with the verdict, the version and the `command` that replays it as comments, and with the
// settings that have their default last. `remark` may be empty.
std::string DescribeFailedPlan(const Plan& plan, const Failure& failure, const std::string& remark,
                               const std::string& command);
// The same. `origin` says what it was made from.
std::string DescribeShrunkPlan(const ShrinkResult& result, const std::string& origin,
                               const std::string& command);

// The command that shows the failure of the plan in a file.
std::string ToRepeat(const std::string& path, const Failure& failure, const std::string& program);

// One line: sizes before and after, and what it took.
std::string Describe(const ShrinkResult& result);

// One JSON object: the failure, sizes before and after, seconds, runs and the plan.
std::string ToJson(const ShrinkResult& result);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_HUNT_SHRINK_REPORT_H_
