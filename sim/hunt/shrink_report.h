// Formats the result of shrinking as a summary, as a plan and as JSON.

#ifndef LOCKSTEP_SIM_HUNT_SHRINK_REPORT_H_
#define LOCKSTEP_SIM_HUNT_SHRINK_REPORT_H_

#include <string>

#include "sim/hunt/shrink.h"

namespace lockstep::sim {

// Returns the plan's text, with the verdict, the version and the replay `command` as comments. Settings that have their
// default value come last. `remark` may be empty.
std::string DescribeFailedPlan(const Plan& plan, const Failure& failure, const std::string& remark,
                               const std::string& command);
// Like DescribeFailedPlan(). `origin` names the seed or file that was shrunk.
std::string DescribeShrunkPlan(const ShrinkResult& result, const std::string& origin,
                               const std::string& command);

// Returns the command that reproduces the failure of the plan at `path`.
std::string ToRepeat(const std::string& path, const Failure& failure, const std::string& program);

// Returns the command that continues a shrink that stopped early. `source` is the flags that name the plan.
std::string ToShrinkFurther(const std::string& source, const ShrinkResult& result,
                            const std::string& program);
// Returns the flags that replace the plan at `path` with a smaller one.
std::string ShrinkInPlace(const std::string& path);

// Returns one line with the sizes before and after, and the cost of shrinking.
std::string Describe(const ShrinkResult& result);

// Returns one JSON object with the failure, the sizes before and after, seconds, runs and the plan.
std::string ToJson(const ShrinkResult& result);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_HUNT_SHRINK_REPORT_H_
