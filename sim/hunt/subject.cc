#include "sim/hunt/subject.h"

#include <fstream>
#include <set>
#include <sstream>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/base/parsing.h"
#include "sim/hunt/version.h"
#include "sim/plan/format/text.h"
#include "sim/trace/describe.h"
#include "sim/workload/scripts/counters.h"

namespace lockstep::sim {

std::string Validate(const Application& application) {
  constexpr char kNames[] = " must be 1 to 64 lowercase letters, digits, '-' and '_'";
  if (!IsValidName(application.name)) {
    return absl::StrCat("the name of the application, ", Quoted(application.name), ",", kNames);
  }
  if (application.workload == nullptr || application.actions.empty()) {
    return "the application needs a workload and at least one action";
  }
  std::set<std::string> names;
  for (const ApplicationAction& action : application.actions) {
    if (!IsValidName(action.name)) {
      return absl::StrCat("the name of the action ", Quoted(action.name), kNames);
    }
    if (!names.insert(action.name).second) {
      return "the action " + action.name + " is listed twice";
    }
    if (!(action.per_second >= 0.001 && action.per_second <= 1000)) {  // also for NaN
      return "per_second of the action " + action.name + " must be from 0.001 to 1000";
    }
  }
  for (const std::string& name : {application.setup_action, application.final_action}) {
    if (!name.empty() && (!IsValidName(name) || !names.insert(name).second)) {
      return absl::StrCat("the name of the action ", Quoted(name), kNames, ", and unique");
    }
  }
  for (const std::string& probe : application.probes) {
    if (probe.empty() || !IsUtf8(probe) || Printable(probe) != probe) {
      return "the probe " + Quoted(probe) + " must be one line of text";
    }
  }
  PlanParameters parameters;
  for (const auto& [name, value] : application.parameters) {
    if (!IsValidName(name) || name.starts_with('-')) {
      return absl::StrCat("the name of the parameter ", Quoted(name), kNames,
                          ", and not begin with '-'");
    }
    if (std::string wrong = ReadParameter(application, absl::StrCat(name, "=", value), &parameters);
        !wrong.empty()) {
      return wrong;
    }
  }
  if (application.action_timeout < Seconds(1) || application.action_timeout > Seconds(86'400)) {
    return "action_timeout must be from one second to one day";
  }
  return application.state_machine.has_value() ? lockstep::Validate(*application.state_machine)
                                               : "";
}

const Application* UserApplicationOf(const Plan& plan) {
  return plan.settings.application == &CountersApplication() ? nullptr : plan.settings.application;
}

std::string VersionOf(const Application* application) {
  // Without a commit, Meson fills in the release.
  const std::string commit =
      std::string(LockstepCommit()) == LockstepRelease() ? "" : LockstepCommit();
  std::string lockstep =
      absl::StrCat("Lockstep ", LockstepRelease(), commit.empty() ? "" : " (" + commit + ")");
  if (application == nullptr) {
    return lockstep;
  }
  return absl::StrCat(application->name, application->version.empty() ? "" : " ",
                      Printable(application->version), " on ", lockstep);
}

std::string NameOf(const PlanOrigin& origin) {
  return absl::StrCat("seed ", origin.seed, origin.is_beyond ? " --beyond" : "");
}

Provenance ProvenanceOf(const Plan& plan, std::string command) {
  return {.seed = plan.origin.has_value() ? std::optional(plan.origin->seed) : std::nullopt,
          .version = VersionOf(UserApplicationOf(plan)),
          .command = std::move(command),
          .program = ""};
}

std::optional<Plan> ReadPlanFile(const std::string& path, const Application* application,
                                 std::string* error) {
  std::ifstream file(path, std::ios::binary);
  std::ostringstream text;
  const bool is_empty = file.peek() == std::ifstream::traits_type::eof() && !file.bad();
  if (!file.is_open() || (!is_empty && !(text << file.rdbuf()))) {
    *error = "cannot read the plan " + path;
    return std::nullopt;
  }
  const absl::StatusOr<std::string> decoded = DecodeText(text.str(), path);
  if (!decoded.ok()) {
    *error = std::string(decoded.status().message());
    return std::nullopt;
  }
  std::optional<Plan> plan = ReadPlan(*decoded, error, application);
  if (!plan.has_value()) {
    *error = path + " is no plan: " + *error;
  }
  return plan;
}

}  // namespace lockstep::sim
