// Formats what an application did in a run or a hunt.

#ifndef LOCKSTEP_SIM_HUNT_APPLICATION_REPORT_H_
#define LOCKSTEP_SIM_HUNT_APPLICATION_REPORT_H_

#include <nlohmann/json_fwd.hpp>
#include <string>
#include <utility>
#include <vector>

#include "sim/application.h"
#include "sim/workload/scripts/application_run.h"

namespace lockstep::sim {

inline constexpr char kNothingChanged[] =
    "no planned action changed a key: check their commands and responses";

// Returns `counts` with a zero for each action and probe that it lacks.
ApplicationCounts WithZeros(const Application& application, ApplicationCounts counts);

std::vector<std::string> UnreachedProbes(const Application& application,
                                         const ApplicationCounts& counts);

// Returns lines of a summary, as labels and texts.
std::vector<std::pair<std::string, std::string>> SummaryLines(const Application& application,
                                                              const ApplicationCounts& counts);

nlohmann::ordered_json CountsToJson(const ApplicationCounts& counts);
ApplicationCounts CountsFromJson(const nlohmann::ordered_json& json);

// Returns " --parameter NAME=VALUE" for each, quoted for a shell.
std::string ParameterFlags(const PlanParameters& parameters);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_HUNT_APPLICATION_REPORT_H_
