// The commands that run given plans: `lockstep-sim run`, `benchmark` and `shrink`.

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdint>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "sim/cli/commands.h"
#include "sim/faults/faults.h"
#include "sim/history/file.h"
#include "sim/hunt/application_report.h"
#include "sim/hunt/hunt.h"
#include "sim/hunt/hunt_record.h"
#include "sim/hunt/shrink_report.h"
#include "sim/hunt/stopwatch.h"
#include "sim/hunt/subject.h"
#include "sim/plan/format/text.h"
#include "sim/plan/generate/draw.h"
#include "sim/report/lines.h"
#include "sim/trace/describe.h"
#include "sim/trace/event.h"
#include "sim/trace/trace.h"
#include "sim/workload/actions.h"
#include "sim/world/run.h"

namespace lockstep::sim {
namespace {

void PrintPlanSummary(const Plan& plan) {
  const Settings& settings = plan.settings;
  if (!plan.parameters.empty()) {
    absl::PrintF("parameters  %s\n", absl::StrJoin(plan.parameters, " ", absl::PairFormatter("=")));
  }
  absl::PrintF("cluster     %s, election timeout %d ms, heartbeats every %d ms\n",
               Counted(plan.clocks.size(), "node"), settings.election_timeout_us / 1000,
               settings.heartbeat_interval_us / 1000);
  if (settings.serves_program) {
    const auto calls = std::ranges::count_if(plan.recording.inputs, &ProgramInput::begins_call);
    absl::PrintF("program     %s\n", Counted(static_cast<std::uint64_t>(calls), "recorded call"));
    return;
  }
  const std::string keys = UserApplicationOf(plan) != nullptr
                               ? ""
                               : " on " + Counted(static_cast<std::uint64_t>(settings.keys), "key");
  absl::PrintF("clients     %d, %s%s\n", settings.clients,
               Counted(plan.operations.size(), "operation"), keys);
  std::map<FaultKind, std::size_t> counts;
  std::size_t late = 0;
  for (const Fault& fault : plan.faults) {
    ++(fault.at <= SimTime{} + Microseconds(settings.fault_phase_us) ? counts[fault.kind] : late);
  }
  std::string faults;
  for (const auto& [kind, count] : counts) {
    faults += (faults.empty() ? "" : ", ") + std::to_string(count) + " " + RowOf(kind).name;
  }
  absl::PrintF("faults      for %.1f s: %s%s\n", static_cast<double>(settings.fault_phase_us) / 1e6,
               faults.empty() ? "none" : faults,
               late == 0   ? ""
               : late == 1 ? "; 1 later one is ignored"
                           : absl::StrFormat("; %d later ones are ignored", late));
  if (settings.saturated_rounds != 0) {
    absl::PrintF("saturation  %s of load after the faults\n",
                 Counted(static_cast<std::uint64_t>(settings.saturated_rounds), "round"));
  }
}

// Describes whether a passing run has checked liveness.
std::string DescribeLivenessPhase(const Plan& plan, const ProbeCounts& probes) {
  const SimTime begin = LivenessLoadBegins(plan.settings);
  if (plan.operations.empty() || plan.operations.back().at < begin) {
    return absl::StrFormat("not checked: no operation is planned at %.1f s or later",
                           InSeconds(begin - SimTime{}));
  }
  if (probes.Of(Probe::kLivenessPhaseBegan) == 0 && HasFault(plan, FaultKind::kStartCluster)) {
    return "not checked: the cluster that accepts writes at the end has no late operation, or no "
           "quorum";
  }
  const auto is_late_in_first = [begin](const PlannedOperation& each) {
    return each.cluster == 1 && each.at >= begin;
  };
  if (probes.Of(Probe::kLivenessPhaseBegan) == 0 &&
      std::ranges::none_of(plan.operations, is_late_in_first)) {
    return "not checked: cluster 1 has no late operation, and a deployed or restored cluster "
           "runs none";
  }
  const bool has_lasting =
      std::ranges::any_of(plan.faults, [](const Fault& fault) { return fault.lasts == kForever; });
  return probes.Of(Probe::kLivenessPhaseBegan) == 0 ? "not checked: no quorum was left"
         : probes.Of(Probe::kLivenessPhaseWithLastingFaults) != 0 ? "checked beside lasting faults"
         : has_lasting
             ? "checked without the lasting faults (docs/simulator/model.md says when they end)"
             : "checked";
}

// Names the lines of a procedure that had no effect, which a clean verdict would hide.
void PrintUnusedLines(const Plan& plan, const FaultCounts& begun, const ProbeCounts& probes) {
  std::set<std::uint16_t> absent;
  std::map<FaultKind, std::uint64_t> steps;
  for (const PlannedOperation& operation : plan.operations) {
    absent.insert(operation.cluster);
  }
  for (const Fault& fault : plan.faults) {
    absent.insert({fault.cluster, fault.to});
    steps[fault.kind] += RowOf(fault.kind).step != FaultRow::Step::kNone ? 1 : 0;
  }
  for (const Fault& fault : plan.faults) {
    const bool creates = fault.kind == FaultKind::kStartCluster || fault.kind == FaultKind::kDeploy;
    absent.erase(creates ? fault.cluster : RowOf(fault.kind).is_drill ? fault.to : 0);
  }
  for (const std::uint16_t cluster : absent) {
    if (cluster > 1) {
      absl::PrintF("warning     no line creates cluster %d\n", cluster);
    }
  }
  for (const auto& [kind, planned] : steps) {
    if (const std::uint64_t count = begun.at(static_cast<std::size_t>(kind)); count < planned) {
      absl::PrintF("warning     %d of %d %s never began\n", planned - count, planned,
                   RowOf(kind).name);
    }
  }
  if (begun.at(static_cast<std::size_t>(FaultKind::kStandbyFollow)) > 0 &&
      probes.Of(Probe::kStandbySeeding) == 0) {
    absl::PrintF("warning     no standby-follow succeeded; --trace shows the responses\n");
  }
}

void PrintOperations(const ClientCounts& operations) {
  absl::PrintF("operations  %d ok, %d certainly not done, %d unknown\n", operations.ok,
               operations.failed, operations.unknown);
}

// Accounts for the planned operations that have no outcome.
void PrintOtherOperations(const Plan& plan, const ClientCounts& counts) {
  const auto requests = static_cast<std::uint64_t>(std::ranges::count_if(
      plan.operations,
      [](const PlannedOperation& each) { return RowOf(each.action).is_single_request(); }));
  // The world adds a few writes of its own.
  const std::uint64_t ended = std::min(requests, counts.ok + counts.failed + counts.unknown);
  absl::PrintF("others      watches and scripts: %d; skipped by a busy client or unfinished: %d\n",
               plan.operations.size() - requests, requests - ended);
}

void PrintResult(const RunResult& result) {
  absl::PrintF("consensus   %s, %s with a leader, %d %s committed, %s\n",
               Counted(result.probes.Of(Probe::kElectionStarted), "election"),
               Counted(result.terms_led, "term"), result.committed,
               result.committed == 1 ? "entry" : "entries", Counted(result.messages, "message"));
  const double work = std::max(1e-9, InSeconds(result.work));
  absl::PrintF(
      "time        %.3f s simulated in %.3f s of one processor: %.0f x real time, %d events, %.0f "
      "a second\n",
      InSeconds(result.simulated), work, InSeconds(result.simulated) / work, result.events,
      static_cast<double>(result.events) / work);
}

void PrintProbes(const ProbeCounts& probes, bool with_list) {
  absl::PrintF("reached     %d of the store's %d probes%s\n",
               std::ranges::count_if(probes.counts, [](std::uint64_t count) { return count > 0; }),
               kProbeCount, with_list ? ":" : "; --probes lists them");
  for (std::size_t i = 0; with_list && i < kProbeCount; ++i) {
    if (probes.counts[i] > 0) {
      absl::PrintF("%10d  %s\n", probes.counts[i], Name(static_cast<Probe>(i)));
    }
  }
}

// An output file, or standard output for "-". Open() and Close() print an error and return false on failure.
class OutputFile {
 public:
  OutputFile() = default;
  ~OutputFile() { Close(); }
  OutputFile(const OutputFile&) = delete;
  OutputFile& operator=(const OutputFile&) = delete;

  // With `keeps_content`, an existing file stays as it is until something is written.
  bool Open(const std::optional<std::string>& path, bool keeps_content = false) {
    if (path.has_value()) {
      path_ = *path;
      std::error_code ignored;
      overwrites_ = keeps_content && std::filesystem::is_regular_file(path_, ignored);
      file_ = path_ == "-" ? stdout : std::fopen(path_.c_str(), overwrites_ ? "r+b" : "wb");
      return file_ != nullptr || ReportError();
    }
    return true;
  }
  bool Close() {
    std::FILE* const file = std::exchange(file_, nullptr);
    if (file == nullptr || file == stdout) {
      return true;
    }
    const long size = std::ftell(file);
    const bool good =
        std::ferror(file) == 0 && (!overwrites_ || size == 0 || ftruncate(fileno(file), size) == 0);
    return (std::fclose(file) == 0 && good) || ReportError();
  }
  std::FILE* get() const { return file_; }

 private:
  bool ReportError() const {
    absl::FPrintF(stderr, "lockstep-sim: cannot write %s: %s\n", path_, std::strerror(errno));
    return false;
  }

  std::string path_;
  std::FILE* file_ = nullptr;
  bool overwrites_ = false;
};

// See proc(5).
bool IsTraced() {
  std::ifstream status("/proc/self/status");
  for (std::string word; status >> word;) {
    if (word == "TracerPid:") {
      return status >> word && word != "0";
    }
  }
  return false;
}

// Implements `run --stop-at`: stops the process for a debugger, in the call stack that emits a trace event.
class StopAt final : public story::Listener {
 public:
  // Events count from 1, as in the HTML report and in verdicts.
  explicit StopAt(std::uint64_t event) : event_(event) {}

  // Raises SIGTRAP under a debugger. Otherwise raises SIGSTOP, so that a debugger can attach.
  void Hear(const story::Event& event) override {
    if (++events_ != event_) {
      return;
    }
    const bool is_traced = IsTraced();
    std::string text = absl::StrCat("stopped at event ", event_, ": ", FormatTime(event.at), " ",
                                    story::Who(event), " ", event.text, "\n");
    if (!is_traced) {
      absl::StrAppend(&text, "to debug: gdb -p ", getpid(), "; to continue: kill -CONT ", getpid(),
                      "\n");
    }
    std::fflush(stdout);
    std::fputs(text.c_str(), stderr);
    std::raise(is_traced ? SIGTRAP : SIGSTOP);
  }

  std::uint64_t events() const { return events_; }

 private:
  const std::uint64_t event_;
  std::uint64_t events_ = 0;
};

// Returns the flags that load `plan` again.
std::string SourceFlags(const PlanSource& source, const Plan& plan) {
  return (source.file.has_value() ? "--plan " + ShellQuoted(*source.file)
                                  : "--" + NameOf(*plan.origin)) +
         (source.run_seed.has_value() ? " --run-seed " + std::to_string(plan.seed) : "") +
         ParameterFlags(source.parameters);
}

}  // namespace

Plan LoadPlan(const PlanSource& source) {
  if (!source.file.has_value()) {
    return WithParameters(DrawPlan(*source.seed, source.budget, source.application),
                          source.parameters);
  }
  std::string error;
  std::optional<Plan> plan = ReadPlanFile(*source.file, source.application, &error);
  if (!plan.has_value()) {
    throw UsageError(error);
  }
  plan->seed = source.run_seed.value_or(plan->seed);
  return WithParameters(*std::move(plan), source.parameters);
}

int Run(const RunCommand& command, const std::string& program) {
  const bool has_application = command.plan.application != nullptr;
  if (has_application) {
    std::setvbuf(stdout, nullptr, _IOLBF, BUFSIZ);  // application code may crash
  }
  const Plan plan = LoadPlan(command.plan);
  if (command.show_plan) {
    std::fputs(WritePlan(plan).c_str(), stdout);
    return kExitClean;
  }
  const std::string what = SourceFlags(command.plan, plan);
  if (plan.settings.serves_program && plan.recording.inputs.empty()) {
    throw UsageError("the plan has no recorded input: use serve " + what);
  }
  const Provenance provenance = ProvenanceOf(plan, program + " run " + what);
  absl::PrintF("%s\nversion     %s\n", provenance.command, provenance.version);
  if (command.plan.file.has_value() && plan.origin.has_value()) {
    absl::PrintF("origin      %s\n", NameOf(*plan.origin));
  }
  PrintPlanSummary(plan);

  OutputFile trace_json;
  OutputFile page;
  if (!trace_json.Open(command.trace_json) || !page.Open(command.html, /*keeps_content=*/true)) {
    return kExitUsage;
  }
  history::History history;
  StopAt stop(command.stop_at.value_or(0));
  story::TextLines lines(stdout);
  story::RequestFilter filter(command.trace_request.value_or(0), &lines);
  story::Listener* listener = command.stop_at.has_value() ? &stop : nullptr;
  listener = command.trace_request.has_value() ? &filter : listener;
  // An application's code may not be deterministic.
  const bool runs_twice = command.double_check || (has_application && !command.stop_at.has_value());
  const RunResult result =
      (runs_twice ? RunPlanTwice : RunPlan)(plan, {.trace = command.trace ? stdout : nullptr,
                                                   .trace_json = trace_json.get(),
                                                   .page = page.get(),
                                                   .history = &history,
                                                   .listener = listener,
                                                   .provenance = provenance});
  if (!trace_json.Close() || !page.Close()) {
    return kExitUsage;
  }
  if (command.stop_at.has_value() && stop.events() < *command.stop_at) {
    throw UsageError("--stop-at: the last event of this run is " + std::to_string(stop.events()));
  }
  if (command.trace_request.has_value() && !filter.has_seen_request()) {
    throw UsageError(absl::StrCat("--trace-request: the trace of this run has no request ",
                                  *command.trace_request));
  }
  const bool has_own_clients = !has_application && !plan.settings.serves_program;
  if (has_own_clients) {
    PrintOperations(result.operations);
    PrintOtherOperations(plan, result.operations);
  } else if (has_application) {
    for (const auto& [label, line] : SummaryLines(*command.plan.application, result.application)) {
      absl::PrintF("%-12s%s\n", label, line);
    }
  }
  if (has_own_clients && !result.failure.has_value() && !result.cut_off) {
    absl::PrintF("liveness    %s\n", DescribeLivenessPhase(plan, result.probes));
  }
  PrintResult(result);
  PrintProbes(result.probes, command.lists_probes);
  absl::PrintF("trace hash  %s%s\n", result.fingerprint.ToString(),
               runs_twice && !result.failure.has_value() ? ", twice" : "");
  if (command.history_file.has_value()) {
    if (const absl::Status status = history::WriteHistoryFile(history, *command.history_file);
        !status.ok()) {
      throw UsageError(status.ToString());
    }
    absl::PrintF("history     %s in %s\n", Counted(history.operations.size(), "operation"),
                 *command.history_file);
  }
  if (command.html.has_value()) {
    absl::PrintF("story       %s\n", *command.html);
  }
  if (result.failure.has_value()) {
    absl::PrintF("FAILED      %s: %s\nto repeat   %s %s\n", result.failure->property,
                 result.failure->text, provenance.command,
                 result.failure->property == kDeterminism ? "--double-check" : "--trace");
    return kExitFailure;
  }
  if (result.excused.has_value()) {
    absl::PrintF("excused     a disk had lost what its syncs had promised; then: %s: %s\n",
                 result.excused->property, result.excused->text);
  }
  if (has_application && result.application.revisions == 0) {
    absl::PrintF("warning     %s\n", kNothingChanged);
  }
  PrintUnusedLines(plan, result.faults, result.probes);
  for (const std::string& warning : result.notices.Warnings()) {
    absl::PrintF("warning     %s\n", warning);
  }
  absl::PrintF("verdict     clean\n");
  return kExitClean;
}

int Benchmark(const BenchmarkCommand& command) {
  HuntRecord total;
  for (std::uint64_t seed = command.seed; total.simulated < Seconds(command.seconds); ++seed) {
    const RunResult result = RunPlan(DrawBenchmarkPlan(seed, command.operations_per_second));
    if (result.failure.has_value()) {
      absl::PrintF("FAILED      seed %d: %s: %s\n", seed, result.failure->property,
                   result.failure->text);
      return kExitFailure;
    }
    total.Count(seed, result);
  }
  const auto seeds = static_cast<double>(total.seeds);
  const double seconds = std::max(1e-9, InSeconds(total.work));
  absl::PrintF(
      "plans       %.0f, from seed %d: five nodes, settings and faults as hunts draw them, %d "
      "client operations a second\n",
      seeds, command.seed, command.operations_per_second);
  PrintOperations(total.operations);
  absl::PrintF("time        %.0f s simulated in %.3f s of one processor: %.0f x real time\n",
               InSeconds(total.simulated), seconds, InSeconds(total.simulated) / seconds);
  absl::PrintF("events      %d, %.0f a second\n", total.events,
               static_cast<double>(total.events) / seconds);
  absl::PrintF("seeds       %.0f a minute on one processor\n", seeds * 60 / seconds);
  return kExitClean;
}

int ShrinkAndReport(const ShrinkCommand& command, const std::string& program) {
  const Plan plan = LoadPlan(command.plan);
  const std::string origin =
      command.plan.file.has_value() ? *command.plan.file : NameOf(*plan.origin);
  if (plan.settings.serves_program) {
    throw UsageError("a recording cannot be shrunk without its program: use hunt with the command");
  }
  CatchInterrupts();
  ShrinkOptions options{.jobs = command.jobs, .time = command.time};
  if (command.double_check) {
    options.run = RunPlanTwice;
  }
  options.progress = [](const std::string& line) { absl::FPrintF(stderr, "%s\n", line); };
  options.stop = Interrupted;
  const std::optional<ShrinkResult> result = Shrink(plan, options);
  if (!result.has_value()) {
    if (Interrupted()) {
      return kExitInterrupted;
    }
    throw UsageError(origin + " does not fail: there is nothing to shrink");
  }
  const std::string to_repeat =
      ToRepeat(command.out_file.value_or("FILE"), result->failure, program);
  const std::string text = DescribeShrunkPlan(*result, origin, to_repeat);
  if (command.out_file.has_value()) {
    std::ofstream file(*command.out_file, std::ios::binary);
    file << text;
    file.close();
    if (!file) {
      throw UsageError("cannot write " + *command.out_file);
    }
  }
  if (command.json) {
    absl::PrintF("%s\n", ToJson(*result));
  } else if (command.out_file.has_value()) {
    absl::PrintF("breaks: %s\n%s\nto repeat: %s\n", result->failure.property, Describe(*result),
                 to_repeat);
  } else {
    std::fputs(text.c_str(), stdout);
    std::fflush(stdout);
    absl::FPrintF(stderr, "breaks: %s\n%s\n", result->failure.property, Describe(*result));
  }
  if (!result->finished) {
    const std::string source = command.out_file.has_value() ? ShrinkInPlace(*command.out_file)
                                                            : SourceFlags(command.plan, plan);
    std::fflush(stdout);
    absl::FPrintF(stderr, "to shrink further: %s\n", ToShrinkFurther(source, *result, program));
  }
  return Interrupted() ? kExitInterrupted : kExitClean;
}

}  // namespace lockstep::sim
