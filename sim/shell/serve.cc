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
#include "sim/shell/clocked_run.h"
#include "sim/shell/command_faults.h"
#include "sim/shell/stand_in.h"
#include "sim/shell/unused_faults.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

constexpr Duration kTransparentOutageMax = Milliseconds(500);

std::vector<FaultKind> KindsNamed(const std::string& name) {
  if (name == "default" || name == "transparent") {
    return GeneratedProgramFaults(name == "default" ? FaultGroup::kDefault
                                                    : FaultGroup::kTransparent);
  }
  const std::vector<FaultKind> all = GeneratedProgramFaults(FaultGroup::kAll);
  const auto found =
      std::ranges::find_if(all, [&](FaultKind kind) { return name == RowOf(kind).name; });
  if (found == all.end()) {
    const auto append_name = [](std::string* to, FaultKind kind) { *to += RowOf(kind).name; };
    throw UsageError("--faults: expected none, or some of " + absl::StrJoin(all, ",", append_name) +
                     ",default,transparent; not '" + name + "'");
  }
  return {*found};
}

void CheckHasProcess(const ServeCommand& command, FaultKind kind) {
  if (ActsOnProcess(kind) && (command.command.empty() || command.uses_stand_in)) {
    throw UsageError(std::string(RowOf(kind).name) +
                     " needs a command after --, and does not work with --stand-in");
  }
}

void CheckClock(const ServeCommand& command) {
  if (command.clock != ClockKind::kReal && command.command.empty()) {
    throw UsageError("--clock virtual and --clock exact need a command after --");
  }
  if (command.clock != ClockKind::kExact && (command.schedule || command.double_check)) {
    throw UsageError(std::string(command.schedule ? "--schedule" : "--double-check") +
                     " needs --clock exact");
  }
}

std::vector<Fault> GeneratedFaults(const ServeCommand& command) {
  const bool generates = command.seed || !command.kinds.empty();
  if (!generates && (!command.prefix.empty() || command.outage_max)) {
    throw UsageError(std::string(command.outage_max ? "--outage-max" : "--prefix") +
                     " applies to generated faults, so it needs --seed or --faults");
  }
  return generates ? DrawProgramFaults(command.seed.value_or(1), PlanOptionsOf(command))
                   : std::vector<Fault>();
}

// Prints what weakens the verdict.
void PrintWarnings(const RunResult& run, const std::vector<Fault>& generated) {
  std::vector<std::string> warnings =
      FaultNotices{run.notices.pending, GeneratedAmong(run.notices.unused, generated)}.Warnings();
  if (!run.starvation.empty()) {
    warnings.push_back(run.starvation);
  }
  for (const std::string& warning : warnings) {
    absl::FPrintF(stderr, "lockstep-sim: warning: %s\n", warning);
  }
}

void PrintFailure(const Failure& failure) {
  if (failure.property == kProgramFailed) {
    absl::FPrintF(stderr, "lockstep-sim: %s\n", failure.text.substr(0, failure.text.find('\n')));
  } else if (failure.property == kEscape) {
    absl::FPrintF(stderr, "lockstep-sim: %s\n", failure.text);
  } else if (failure.property != kProgramHint) {
    absl::FPrintF(stderr, "lockstep-sim: Lockstep itself broke the property %s: %s\n",
                  failure.property, failure.text);
  }
}

// A plan does not say which faults were generated, so its replay fails only if the exit has this verdict.
void RecordUnusedFault(const FaultNotice& unused, LiveResult* result) {
  result->recorded.recording.inputs.back().data =
      "the command passed, but " + NeverBegan(unused.fault) + unused.reason;
  result->run = RunPlan(result->recorded);
}

[[noreturn]] void ThrowCannotWrite(const std::string& path) {
  throw std::runtime_error("cannot write " + path + ": " + std::strerror(errno));
}

int ServeOrThrow(const ServeCommand& command, const std::string& program) {
  Plan plan = GivenPlan(command);
  const std::vector<Fault> generated = GeneratedFaults(command);
  plan.faults.insert(plan.faults.begin(), generated.begin(), generated.end());
  for (const std::optional<std::string>& path : {command.record, command.html}) {
    if (path.has_value() && !std::ofstream(*path, std::ios::app)) {
      ThrowCannotWrite(*path);  // before the run, which may not repeat
    }
  }
  CatchInterrupts();
  std::optional<StandIn> stand_in;
  LiveResult result =
      RunOnClock(plan, {.command = command,
                        .timeout = command.timeout,
                        .schedule = command.schedule.value_or(command.seed.value_or(1)),
                        .stand_in = command.uses_stand_in ? &stand_in.emplace() : nullptr});
  PrintWarnings(result.run, generated);
  const std::vector<FaultNotice> unused = GivenAmong(result.run.notices.unused, generated);
  for (const FaultNotice& notice : unused) {
    absl::FPrintF(stderr, "lockstep-sim: error: %s%s\n", NeverBegan(notice.fault), notice.reason);
  }
  if (result.run.failure.has_value()) {
    PrintFailure(*result.run.failure);
  } else if (!unused.empty() && (command.record || command.html)) {
    RecordUnusedFault(unused.front(), &result);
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
  return result.exit_code == 0 && (result.run.failure || !unused.empty()) ? kExitFailure
                                                                          : result.exit_code;
}

}  // namespace

ProgramPlanOptions PlanOptionsOf(const ServeCommand& command) {
  ProgramPlanOptions options{.nodes = command.uses_stand_in ? 1 : command.nodes,
                             .prefix = command.prefix};
  using Names = std::vector<std::string>;
  for (const std::string& name : command.kinds.empty()            ? Names{"default"}
                                 : command.kinds == Names{"none"} ? Names()
                                                                  : command.kinds) {
    const std::vector<FaultKind> kinds = KindsNamed(name);
    options.kinds.insert(options.kinds.end(), kinds.begin(), kinds.end());
  }
  for (const FaultKind kind : options.kinds) {
    CheckHasProcess(command, kind);
  }
  // No library can hide an outage that outlasts its caller's timeout.
  const bool is_transparent = std::ranges::count(command.kinds, "transparent") != 0;
  options.outage_max =
      command.outage_max.value_or(is_transparent ? kTransparentOutageMax : options.outage_max);
  return options;
}

Plan GivenPlan(const ServeCommand& command) {
  CheckClock(command);
  if (command.uses_stand_in && command.command.empty()) {
    throw UsageError("--stand-in needs a command after --");
  }
  std::string error;
  std::optional<Plan> plan = command.plan_file ? ReadPlanFile(*command.plan_file, nullptr, &error)
                                               : HealthyProgramPlan(PlanOptionsOf(command).nodes);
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
  for (const Fault& fault : plan->faults) {
    CheckHasProcess(command, fault.kind);
  }
  if (command.uses_stand_in && plan->settings.nodes != 1) {
    throw UsageError("--stand-in needs a plan with one node");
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
