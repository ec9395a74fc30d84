#include "sim/hunt/application_report.h"

#include <nlohmann/json.hpp>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {

ApplicationCounts WithZeros(const Application& application, ApplicationCounts counts) {
  for (const ApplicationAction& action : application.actions) {
    counts.actions.emplace(action.name, 0);
  }
  for (const std::string& probe : application.probes) {
    counts.probes.emplace(probe, 0);
  }
  return counts;
}

std::vector<std::string> UnreachedProbes(const Application& application,
                                         const ApplicationCounts& counts) {
  std::vector<std::string> unreached;
  for (const auto& [probe, count] : WithZeros(application, counts).probes) {
    if (count == 0) {
      unreached.push_back(probe);
    }
  }
  return unreached;
}

std::vector<std::pair<std::string, std::string>> SummaryLines(const Application& application,
                                                              const ApplicationCounts& counts) {
  const ApplicationCounts all = WithZeros(application, counts);
  const auto format = [](std::string* text, const auto& each) {
    absl::StrAppend(text, each.second, " ", each.first);
  };
  std::vector<std::pair<std::string, std::string>> lines = {
      {"actions", absl::StrJoin(all.actions, ", ", format)},
      {"calls", absl::StrCat(all.calls.ok, " ok, ", all.calls.failed, " certainly not done, ",
                             all.calls.unknown, " unknown; each attempt counts")},
      {"revisions", absl::StrCat(all.revisions)}};
  if (!all.probes.empty()) {
    lines.emplace_back("probes", absl::StrJoin(all.probes, ", ", format));
  }
  return lines;
}

nlohmann::ordered_json CountsToJson(const ApplicationCounts& counts) {
  return {
      {"actions", counts.actions},
      {"calls",
       {{"ok", counts.calls.ok}, {"fail", counts.calls.failed}, {"unknown", counts.calls.unknown}}},
      {"revisions", counts.revisions},
      {"probes", counts.probes}};
}

ApplicationCounts CountsFromJson(const nlohmann::ordered_json& json) {
  ApplicationCounts counts;
  json.at("actions").get_to(counts.actions);
  json.at("calls").at("ok").get_to(counts.calls.ok);
  json.at("calls").at("fail").get_to(counts.calls.failed);
  json.at("calls").at("unknown").get_to(counts.calls.unknown);
  json.at("revisions").get_to(counts.revisions);
  json.at("probes").get_to(counts.probes);
  return counts;
}

std::string ParameterFlags(const PlanParameters& parameters) {
  std::string flags;
  for (const auto& [name, value] : parameters) {
    absl::StrAppend(&flags, " --parameter ", name, "=", ShellQuoted(value));
  }
  return flags;
}

}  // namespace lockstep::sim
