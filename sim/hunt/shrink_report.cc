#include "sim/hunt/shrink_report.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <sstream>

#include "absl/strings/str_format.h"
#include "sim/hunt/stopwatch.h"
#include "sim/hunt/subject.h"
#include "sim/plan/format/text.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

nlohmann::ordered_json SizeToJson(const PlanSize& size, std::uint64_t events) {
  return {{"events", events},         {"faults", size.faults},   {"operations", size.operations},
          {"nodes", size.nodes},      {"clients", size.clients}, {"keys", size.keys},
          {"settings", size.settings}};
}

std::string SizeInBrief(const PlanSize& size, std::uint64_t events) {
  return (events == 0 ? "" : Counted(events, "event") + ", ") + Counted(size.faults, "fault") +
         ", " + Counted(size.operations, "operation") + ", " +
         Counted(static_cast<std::uint64_t>(size.nodes), "node");
}

// Each line of `text` behind "# ".
std::string AsRemark(const std::string& text) {
  std::string remark;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    remark += "# " + line + "\n";
  }
  return remark;
}

}  // namespace

std::string Describe(const ShrinkResult& result) {
  return absl::StrFormat("%s -> %s; %.1f s, %s%s", SizeInBrief(result.before, result.events_before),
                         SizeInBrief(result.after, result.events_after), InSeconds(result.took),
                         Counted(result.runs, "run"), result.finished ? "" : ", stopped early");
}

std::string ToJson(const ShrinkResult& result) {
  const nlohmann::ordered_json json = {
      {"property", result.failure.property},
      {"text", result.failure.text},
      {"before", SizeToJson(result.before, result.events_before)},
      {"after", SizeToJson(result.after, result.events_after)},
      {"seconds", static_cast<double>(result.took.ns / 1'000'000) / 1e3},
      {"runs", result.runs},
      {"finished", result.finished},
      {"plan", WritePlan(result.plan)},
      {"version", VersionOf(UserApplicationOf(result.plan))},
  };
  // What a failure says may hold bytes that are no text.
  return json.dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace);
}

std::string ToRepeat(const std::string& path, const Failure& failure, const std::string& program) {
  return program + " run --plan " + ShellQuoted(path) +
         (failure.property == kDeterminism ? " --double-check" : " --trace");
}

std::string ToShrinkFurther(const std::string& source, const ShrinkResult& result,
                            const std::string& program) {
  const std::int64_t minutes = std::max<std::int64_t>(10, 2 * result.took.ns / Seconds(60).ns);
  return absl::StrFormat("%s shrink %s --time %dm%s", program, source, minutes,
                         result.failure.property == kDeterminism ? " --double-check" : "");
}

std::string ShrinkInPlace(const std::string& path) {
  return "--plan " + ShellQuoted(path) + " --out " + ShellQuoted(path);
}

std::string DescribeShrunkPlan(const ShrinkResult& result, const std::string& origin,
                               const std::string& command) {
  return DescribeFailedPlan(result.plan, result.failure,
                            "shrunk from " + origin + ": " + Describe(result), command);
}

std::string DescribeFailedPlan(const Plan& plan, const Failure& failure, const std::string& remark,
                               const std::string& command) {
  std::istringstream lines(WritePlan(plan));
  std::string first_line;
  std::getline(lines, first_line);
  std::string text = first_line + "\n" + AsRemark("breaks: " + failure.property) +
                     AsRemark(failure.text) + AsRemark(remark) +
                     AsRemark("version: " + VersionOf(UserApplicationOf(plan))) +
                     AsRemark("to repeat: " + command) + "\n";
  std::string as_by_default;
  const Settings defaults;
  for (std::string line; std::getline(lines, line);) {
    bool is_default = false;
    for (const SettingField& field : SettingFields()) {
      is_default =
          is_default || (!IsShape(field) && line == std::string("set ") + field.name + " " +
                                                        std::to_string(defaults.*field.field));
    }
    (is_default ? as_by_default : text) += line + "\n";
  }
  return text + "\n# As by default:\n" + as_by_default;
}

}  // namespace lockstep::sim
