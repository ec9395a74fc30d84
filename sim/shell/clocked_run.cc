#include "sim/shell/clocked_run.h"

#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <stdexcept>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "sim/hunt/run_report.h"
#include "sim/plan/format/text.h"
#include "sim/plan/format/words.h"
#include "sim/program/program.h"
#include "sim/shell/clock/call_log.h"
#include "sim/shell/clock/virtual_time.h"
#include "sim/shell/crash_trace.h"
#include "sim/shell/journal.h"
#include "sim/shell/os/memory_file.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

using Fields = std::vector<std::string>;

// A message between processes has a line for each field, escaped as in C.
std::string JoinFields(const Fields& fields) {
  return absl::StrJoin(
      fields, "\n", [](std::string* to, const std::string& field) { *to += absl::CEscape(field); });
}
Fields SplitFields(const std::string& text) {
  Fields fields = absl::StrSplit(text, '\n');
  for (std::string& field : fields) {
    absl::CUnescape(std::string(field), &field);
  }
  return fields;
}

Plan PlanInField(const std::string& text) {
  std::string error;
  return text.empty() ? Plan() : ReadPlan(text, &error).value();
}

LiveResult RunHere(const Plan& plan, const ClockedRun& run, CommandOutput output) {
  const std::string& form = run.command.endpoints;
  const bool is_traced = TimeUntilOthersWake().has_value();
  LiveOptions options{.command = run.command.command,
                      .first_port = run.command.first_port,
                      .endpoints = form == "urls"   ? EndpointForm::kUrls
                                   : form == "none" ? EndpointForm::kNone
                                                    : EndpointForm::kHosts,
                      .timeout = run.timeout,
                      .output = output,
                      .measures_starvation = !is_traced,
                      .forwards_interrupt = is_traced};
  if (!run.crash_directory.empty()) {
    std::filesystem::create_directories(run.crash_directory);
    options.on_recorded = JournalWriter(run.crash_directory + "/plan.txt");
  }
  TraceCrashes(run.crash_directory.empty() ? "" : run.crash_directory + "/stack.txt");
  LiveResult result =
      run.stand_in != nullptr ? run.stand_in->Run(plan, options) : RunLive(plan, options);
  if (run.profiles) {
    result.profile = ProfileOf(result.requests, run.command.prefix);
  }
  return result;
}

std::string WriteRequest(const Plan& plan, const ClockedRun& run) {
  // The exact clock has a /tmp of its own, in which names repeat.
  const std::string stand_in = run.stand_in == nullptr ? ""
                               : run.command.clock == ClockKind::kExact
                                   ? "/tmp"
                                   : run.stand_in->directory().string();
  return JoinFields({WritePlan(plan), absl::StrCat(run.command.first_port), run.command.endpoints,
                     run.command.prefix, absl::StrCat(run.timeout.value_or(kVirtualTimeout).ns),
                     run.profiles ? "profile" : "", run.crash_directory, stand_in});
}

LiveResult ServeRequest(const std::string& request, const std::vector<std::string>& words) {
  const Fields fields = SplitFields(request);
  const ServeCommand command{.command = words,
                             .prefix = fields.at(3),
                             .first_port = ReadNumber<std::uint16_t>(fields.at(1)),
                             .endpoints = fields.at(2)};
  std::optional<StandIn> stand_in;
  return RunHere(PlanInField(fields.at(0)),
                 {.command = command,
                  .timeout = Duration{ReadNumber<std::int64_t>(fields.at(4))},
                  .profiles = !fields.at(5).empty(),
                  .crash_directory = fields.at(6),
                  .stand_in = fields.at(7).empty() ? nullptr : &stand_in.emplace(fields.at(7))},
                 CommandOutput::kCopied);
}

void ReportDeadlock(const std::string& waits, LiveResult* result) {
  if (std::optional<Failure>& failure = result->run.failure;
      failure && failure->property == kProgramFailed) {
    result->exit_code = kExitTimedOut;
    failure->text.replace(
        0, failure->text.find('\n'),
        "the command has a deadlock, or waits for something outside that runs in real time: " +
            Printable(waits));
  }
}

void ReportAbsentServer(const std::string& address, LiveResult* result) {
  if (std::optional<Failure>& failure = result->run.failure;
      failure && failure->property == kProgramFailed) {
    failure->text.insert(std::min(failure->text.find('\n'), failure->text.size()),
                         "; the exact clock's private network has no server at " + address);
  }
}

// Sets `*calls` if the command line has --double-check.
LiveResult RunInTracedProcess(const Plan& plan, const ClockedRun& run, std::string* calls) {
  const MemoryFile channel;  // has the request, and then the response
  channel.Write(WriteRequest(plan, run));
  TraceOptions options{.program = {std::filesystem::read_symlink("/proc/self/exe"), "traced", "--"},
                       .channel = channel.descriptor(),
                       .discards_output = run.captures,
                       .schedule = run.command.clock == ClockKind::kExact
                                       ? std::optional(run.schedule)
                                       : std::nullopt,
                       .logs_calls = run.command.double_check,
                       .interrupt = InterruptSignal};
  options.program.insert(options.program.end(), run.command.command.begin(),
                         run.command.command.end());
  TraceResult traced = RunInVirtualTime(options);
  if (traced.status != 0) {
    throw std::runtime_error(WIFSIGNALED(traced.status)
                                 ? absl::StrCat("the process of lockstep-sim crashed (signal: ",
                                                strsignal(WTERMSIG(traced.status)),
                                                "), not that of the command")
                             : WEXITSTATUS(traced.status) == kExitUsage
                                 ? channel.Read()
                                 : absl::StrCat("the process of lockstep-sim exited with code ",
                                                WEXITSTATUS(traced.status)));
  }
  LiveResult result = ReadLiveResult(channel.Read());
  if (!traced.deadlock.empty()) {
    ReportDeadlock(traced.deadlock, &result);
  }
  if (!traced.absent_server.empty()) {
    ReportAbsentServer(traced.absent_server, &result);
  }
  *calls = std::move(traced.calls);
  return result;
}

// Returns "" if the texts are equal.
std::string FirstDifferentLine(const char* what, const std::string& first,
                               const std::string& second) {
  constexpr std::size_t kBytesShown = 200;
  if (first == second) {
    return "";
  }
  const auto at =
      static_cast<std::size_t>(std::ranges::mismatch(first, second).in1 - first.begin());
  const std::size_t start =
      std::max(at == 0 ? 0 : first.rfind('\n', at - 1) + 1, at - std::min(at, kBytesShown / 2));
  const auto line = [&](const std::string& text) {
    return "\n| " +
           Printable(text.substr(start, std::min(text.find('\n', start) - start, kBytesShown)));
  };
  return absl::StrCat("\nthe ", what, " of the first run and of the second:", line(first),
                      line(second));
}

LiveResult RunTwice(const Plan& plan, ClockedRun run) {
  std::array<std::string, 2> calls;
  LiveResult first = RunInTracedProcess(plan, run, &calls[0]);
  if (Interrupted()) {
    return first;
  }
  run.captures = true;
  const LiveResult second = RunInTracedProcess(plan, run, &calls[1]);
  std::string difference = FirstDifferentLine("output", first.output, second.output);
  if (difference.empty()) {
    difference =
        FirstDifferentLine("recording", WritePlan(first.recorded), WritePlan(second.recorded));
  }
  if (!difference.empty() && !Interrupted()) {
    const std::string cause = ExplainDifference(calls[0], calls[1]);
    first.run.failure = {kEscape,
                         absl::StrCat("the command differs between two runs with one schedule",
                                      cause.empty() ? "" : "\n", cause, difference)};
  }
  return first;
}

}  // namespace

LiveResult RunOnClock(Plan plan, const ClockedRun& run) {
  if (run.command.clock == ClockKind::kReal) {
    return RunHere(plan, run, run.captures ? CommandOutput::kCaptured : CommandOutput::kInherited);
  }
  if (run.command.clock == ClockKind::kExact && !run.command.plan_file.has_value()) {
    plan.seed += run.schedule;  // the delays of the cluster are part of the schedule
  }
  std::string calls;
  return run.command.double_check ? RunTwice(plan, run) : RunInTracedProcess(plan, run, &calls);
}

int RunTraced(const std::vector<std::string>& command) {
  if (!TimeUntilOthersWake().has_value()) {
    throw UsageError("this command is internal: use serve --clock virtual");
  }
  CheckSystemCall(prctl(PR_SET_NAME, "lockstep-sim") == 0, "prctl");
  const MemoryFile channel{Descriptor(kTraceChannel)};
  CatchInterrupts();
  int code = kExitClean;
  try {
    // The tracer passes SIGINT on, so a terminal must not send it to the command too.
    CheckSystemCall(setsid() >= 0, "setsid");
    channel.Write(WriteLiveResult(ServeRequest(channel.Read(), command)));
  } catch (const std::runtime_error& error) {
    channel.Write(error.what());
    code = kExitUsage;
  }
  _exit(code);  // a leak checker could not attach to this process
}

std::string WriteLiveResult(const LiveResult& result) {
  return JoinFields({WriteReport(result.run),
                     result.recorded.settings.serves_program ? WritePlan(result.recorded) : "",
                     result.log.empty() ? "" : JoinFields(result.log), WriteProfile(result.profile),
                     absl::StrCat(result.calls), absl::StrCat(result.exit_code), result.output,
                     absl::StrCat(result.took.ns)});
}

LiveResult ReadLiveResult(const std::string& text) {
  const Fields fields = SplitFields(text);
  return {.run = ReadReport(fields.at(0)),
          .recorded = PlanInField(fields.at(1)),
          .log = fields.at(2).empty() ? Fields() : SplitFields(fields.at(2)),
          .profile = ReadProfile(fields.at(3)),
          .calls = ReadNumber<std::uint64_t>(fields.at(4)),
          .exit_code = ReadNumber<int>(fields.at(5)),
          .output = fields.at(6),
          .took = {ReadNumber<std::int64_t>(fields.at(7))}};
}

}  // namespace lockstep::sim
