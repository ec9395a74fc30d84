#include "sim/shell/serve.h"

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <fstream>
#include <stdexcept>

#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "sim/faults/faults.h"
#include "sim/hunt/subject.h"
#include "sim/plan/format/text.h"
#include "sim/program/program.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

std::vector<FaultKind> KindsToGenerate(const ServeCommand& command) {
  const std::vector<FaultKind> all = GeneratedProgramFaults();
  std::vector<FaultKind> kinds =
      command.kinds.empty() && command.seed ? all : std::vector<FaultKind>();
  for (const std::string& name : command.kinds) {
    const auto found =
        std::ranges::find_if(all, [&](FaultKind kind) { return name == RowOf(kind).name; });
    if (found != all.end()) {
      kinds.push_back(*found);
    } else if (name != "none" || command.kinds.size() > 1) {
      const auto append_name = [](std::string* to, FaultKind kind) { *to += RowOf(kind).name; };
      throw UsageError("--faults: expected none, or some of " +
                       absl::StrJoin(all, ",", append_name) + "; not '" + name + "'");
    }
  }
  if (kinds.empty() && !command.prefix.empty()) {
    throw UsageError("--prefix applies to generated faults, so it needs --seed or --faults");
  }
  return kinds;
}

[[noreturn]] void ThrowCannotWrite(const std::string& path) {
  throw std::runtime_error("cannot write " + path + ": " + std::strerror(errno));
}

int ServeOrThrow(const ServeCommand& command, const std::string& program) {
  const Plan plan = PlanOf(command);
  for (const std::optional<std::string>& path : {command.record, command.html}) {
    if (path.has_value() && !std::ofstream(*path, std::ios::app)) {
      ThrowCannotWrite(*path);  // before the run, which may not repeat
    }
  }
  CatchInterrupts();
  const LiveResult result = RunLive(plan, {.command = command.command,
                                           .first_port = command.first_port,
                                           .timeout = command.timeout,
                                           .records = command.record || command.html});
  const std::optional<Failure>& failure = result.run.failure;
  if (failure && failure->property == kProgramFailed) {
    absl::FPrintF(stderr, "lockstep-sim: %s\n", failure->text.substr(0, failure->text.find('\n')));
  } else if (failure && failure->property != kProgramHint) {
    absl::FPrintF(stderr, "lockstep-sim: Lockstep itself broke the property %s: %s\n",
                  failure->property, failure->text);
  }
  const std::string to_repeat =
      command.record ? program + " run --plan " + ShellQuoted(*command.record) : "";
  if (command.record.has_value()) {
    if (!(std::ofstream(*command.record) << RecordedPlan(result) << std::flush)) {
      ThrowCannotWrite(*command.record);
    }
    absl::FPrintF(stderr, "lockstep-sim: recorded %s with trace hash %s; to replay: %s\n",
                  Counted(result.calls, "call"), result.run.fingerprint.ToString(), to_repeat);
  }
  if (command.html.has_value()) {
    WriteReportOf(result, *command.html, to_repeat);
  }
  return result.exit_code == 0 && failure ? kExitFailure : result.exit_code;
}

}  // namespace

Plan PlanOf(const ServeCommand& command) {
  std::string error;
  std::optional<Plan> plan =
      command.plan_file
          ? ReadPlanFile(*command.plan_file, nullptr, &error)
          : DrawProgramPlan(command.seed.value_or(1),
                            {command.nodes, KindsToGenerate(command), command.prefix});
  if (!plan || !plan->settings.serves_program) {
    throw UsageError(plan ? *command.plan_file + " lacks the line \"program\"" : error);
  }
  for (const std::string& text : command.faults) {
    const std::optional<Fault> fault = ParseFault(*plan, text, &error);
    if (!fault.has_value()) {
      throw UsageError("--fault " + ShellQuoted(text) + ": " + error);
    }
    plan->faults.emplace_back(*fault).at = kProgramStart;
  }
  std::ranges::stable_sort(plan->faults, {}, &Fault::at);
  plan->recording.fails_on_hints |= command.fails_on_hints;
  return *std::move(plan);
}

std::string RecordedPlan(const LiveResult& result) {
  return absl::StrFormat("# %s, trace hash %s\n%s", VersionOf(nullptr),
                         result.run.fingerprint.ToString(), WritePlan(result.recorded));
}

void WriteReportOf(const LiveResult& result, const std::string& path,
                   const std::string& to_repeat) {
  std::FILE* const page = std::fopen(path.c_str(), "wb");
  if (page == nullptr) {
    ThrowCannotWrite(path);
  }
  const RunResult replay = RunPlan(
      result.recorded, {.page = page, .provenance = ProvenanceOf(result.recorded, to_repeat)});
  if (const bool is_good = std::ferror(page) == 0; std::fclose(page) != 0 || !is_good) {
    ThrowCannotWrite(path);
  }
  if (replay.fingerprint != result.run.fingerprint) {
    throw std::runtime_error("the replay in " + path +
                             " differs from the run, which is a bug of Lockstep");
  }
}

int Serve(const ServeCommand& command, const std::string& program) {
  try {
    return ServeOrThrow(command, program);
  } catch (const std::runtime_error& error) {
    throw UsageError(error.what());
  }
}

}  // namespace lockstep::sim
