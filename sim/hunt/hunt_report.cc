#include "sim/hunt/hunt_report.h"

#include <algorithm>
#include <cmath>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <memory>
#include <nlohmann/json.hpp>
#include <stdexcept>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "sim/base/heap.h"
#include "sim/faults/faults.h"
#include "sim/hunt/application_report.h"
#include "sim/hunt/shrink_report.h"
#include "sim/hunt/stopwatch.h"
#include "sim/hunt/subject.h"
#include "sim/hunt/worker_pool.h"
#include "sim/plan/generate/draw.h"
#include "sim/program/program.h"
#include "sim/trace/describe.h"
#include "sim/workload/actions.h"

namespace lockstep::sim {
namespace {

using Json = nlohmann::ordered_json;

// These two return JSON objects that map names to counts.
Json FaultsOf(const HuntRecord& record) {
  Json faults = Json::object();
  for (const FaultRow& row : FaultRows()) {
    faults[row.name] = record.faults.at(static_cast<std::size_t>(row.kind));
  }
  for (const FaultRow& row : ProgramFaultRows()) {
    if (const std::uint64_t count = record.faults.at(static_cast<std::size_t>(row.kind))) {
      faults[row.name] = count;
    }
  }
  return faults;
}

Json ActionsOf(const HuntRecord& record) {
  Json actions = Json::object();
  for (std::size_t i = 0; i < record.actions.size(); ++i) {
    if (record.actions[i] > 0) {
      actions[RowOf(static_cast<ClientAction>(i)).name] = record.actions[i];
    }
  }
  return actions;
}

// Formats counts as "12 crash, 3 pause".
std::string FormatCounts(const Json& counts, bool with_zeros = true) {
  std::string text;
  for (const auto& [name, count] : counts.items()) {
    if (with_zeros || count != 0) {
      text += (text.empty() ? "" : ", ") + count.dump() + " " + name;
    }
  }
  return text;
}

// Returns n such that `seeds` clean seeds miss a bug that fails one seed in n with a probability of 5 %. That
// probability is (1 - 1/n)^seeds.
std::uint64_t MissedOneIn(std::uint64_t seeds) {
  return static_cast<std::uint64_t>(static_cast<double>(seeds) / -std::log(0.05));
}

// Formats counts as their list, or as "15 of 2 kinds".
std::string DescribeCounts(const Json& counts, bool as_list, bool with_zeros = true) {
  if (as_list) {
    return FormatCounts(counts, with_zeros);
  }
  std::uint64_t total = 0;
  std::uint64_t kinds = 0;
  for (const Json& count : counts) {
    total += count.get<std::uint64_t>();
    kinds += count != 0 ? 1 : 0;
  }
  return total == 0 ? "none" : absl::StrFormat("%d, of %s", total, Counted(kinds, "kind"));
}

void PrintProbeTotal(std::size_t reached, std::size_t all, std::string& text) {
  absl::StrAppendFormat(&text, "probes reached: %d of %d; --probes lists all counts\n", reached,
                        all);
}

void PrintCoverage(const HuntRecord& record, bool in_detail, std::string& text) {
  text += "faults struck: " + DescribeCounts(FaultsOf(record), in_detail) + "\n";
  text += "operations: " + DescribeCounts(ActionsOf(record), in_detail) + "\n";
  if (!in_detail) {
    const auto unreached = static_cast<std::size_t>(std::ranges::count(record.probes.counts, 0U));
    PrintProbeTotal(kProbeCount - unreached, kProbeCount, text);
    return;
  }
  absl::StrAppendFormat(&text, "answers: %d ok, %d certainly not done, %d unknown\n",
                        record.operations.ok, record.operations.failed, record.operations.unknown);
  absl::StrAppendFormat(&text, "%d entries committed, %s with a leader\n", record.committed,
                        Counted(record.terms_led, "term"));
  text += "rare states reached:\n";
  for (std::size_t i = 0; i < kProbeCount; ++i) {
    absl::StrAppendFormat(&text, "  %12d  %s\n", record.probes.counts[i],
                          Name(static_cast<Probe>(i)));
  }
  for (const Probe probe : record.NeverReached()) {
    absl::StrAppendFormat(&text, "never reached: %s\n", Name(probe));
  }
}

// Returns each sequence of unreached lines in a function as "core/raft/log.cc:12-15 in Log::Append".
std::vector<std::string> UnreachedCode(const ChangeCoverage& change) {
  std::vector<std::string> places;
  const std::vector<ChangedLine>& lines = change.code.lines;
  for (std::size_t begin = 0, end = 0; begin < lines.size(); begin = std::max(end, begin + 1)) {
    const ChangedLine& first = lines[begin];
    for (end = begin; end < lines.size() && change.reach_counts[end] == 0 &&
                      lines[end].file == first.file && lines[end].function == first.function;) {
      ++end;
    }
    if (end > begin) {
      places.push_back(absl::StrCat(first.file, ":", first.number,
                                    end > begin + 1 ? absl::StrCat("-", lines[end - 1].number) : "",
                                    first.function.empty() ? "" : " in ", first.function));
    }
  }
  return places;
}

std::int64_t ReachedLines(const ChangeCoverage& change) {
  return std::ranges::count_if(change.reach_counts, std::identity());
}

void PrintChange(const ChangeCoverage& change, std::string& text) {
  absl::StrAppendFormat(&text, "changed lines reached: %d of %d, by %s\n", ReachedLines(change),
                        change.code.lines.size(), Counted(change.reaching_seeds, "seed"));
  for (const std::string& place : UnreachedCode(change)) {
    text += "  not reached: " + place + "\n";
  }
  for (const std::string& file : change.code.files_without_code) {
    text += "  no code or debug information for the change: " + file + "\n";
  }
}

unsigned JobsOf(const HuntRecord& record, const HuntOptions& options) {
  return options.adapts_jobs ? std::max(1U, record.peak_jobs) : options.jobs;
}

void PrintCallCoverage(const std::vector<CallCoverage>& calls, bool in_detail, std::string& text) {
  std::size_t tried = 0;
  std::size_t not_triggered = 0;
  std::size_t pending = 0;
  std::size_t untried = 0;
  std::string details;
  for (const CallCoverage& call : calls) {
    tried += call.tried.size();
    not_triggered += call.not_triggered.size();
    pending += call.pending.size();
    untried += call.untried.size();
    details += "  " + call.call + "\n";
    for (const auto& [label, kinds] :
         {std::pair("tried", &call.tried), std::pair("not triggered", &call.not_triggered),
          std::pair("still pending", &call.pending), std::pair("untried", &call.untried)}) {
      if (!kinds->empty()) {
        absl::StrAppendFormat(&details, "    %s: %s\n", label, absl::StrJoin(*kinds, ", "));
      }
    }
  }
  if (!calls.empty()) {
    absl::StrAppendFormat(
        &text, "single faults: %d of %d tried, at %s%s%s%s\n", tried,
        tried + not_triggered + pending + untried, Counted(calls.size(), "distinct call"),
        not_triggered == 0 ? "" : absl::StrFormat("; %d not triggered", not_triggered),
        pending == 0 ? "" : absl::StrFormat("; %d still pending", pending),
        in_detail ? "" : "; --probes lists them");
    text += in_detail ? details : "";
  }
}

std::vector<std::uint64_t> SeedsOf(const FailureGroup& cause) {
  std::vector<std::uint64_t> seeds(cause.failures.size());
  std::ranges::transform(cause.failures, seeds.begin(), &HuntFailure::seed);
  return seeds;
}

Json CauseToJson(const FailureGroup& cause, const HuntOptions& options,
                 const std::string& program) {
  const HuntFailure& quickest = cause.failures.front();
  Json json = {{"cause", cause.text},
               {"property", quickest.failure.property},
               {"text", quickest.failure.text},
               {"seed", quickest.seed},
               {"events", quickest.events},
               {"seeds", SeedsOf(cause)},
               {"to_repeat", ToRepeat(quickest, options, program)}};
  if (const std::string test = FailedTestOf(quickest.failure); !test.empty()) {
    json["test"] = test;
  }
  return json;
}

void PrintDoubtfulSeeds(const HuntRecord& record, const HuntOptions& options,
                        const std::string& program, std::string& text) {
  if (!record.pending.empty()) {
    absl::StrAppendFormat(
        &text,
        "warning: %s passed while a fault was pending, which does not count as tried; the last "
        "assertions must follow a `lockstep-sim settle` that succeeds\n",
        Counted(record.pending.size(), "seed"));
  }
  const std::vector<HuntFailure> excused = record.ExcusedByStarvation();
  if (!record.starved.empty()) {
    const auto is_starved = [&record](std::uint64_t seed) { return record.starved.contains(seed); };
    const auto failed = std::ranges::count_if(record.failures, is_starved, &HuntFailure::seed);
    absl::StrAppendFormat(&text,
                          "warning: %s failed while the host was starved; when repeated, %d passed "
                          "and %d failed; use fewer --jobs, or an idle machine\n",
                          Counted(record.starved.size(), "seed"), excused.size(), failed);
  }
  for (const FailureGroup& cause : GroupByCause(excused)) {
    absl::StrAppendFormat(
        &text,
        "warning: starved seed%s %s passed when repeated, but may be flaky: %s\n  to repeat: %s\n",
        cause.failures.size() == 1 ? "" : "s", absl::StrJoin(SeedsOf(cause), ","), cause.text,
        ToRepeat(cause.failures.front(), options, program));
  }
}

bool HasChangedNothing(const HuntRecord& record) {
  return record.seeds > 0 && record.failures.empty() && record.application.revisions == 0;
}

void PrintApplication(const Application& application, const HuntRecord& record, bool in_detail,
                      std::string& text) {
  // An application's own counts are usually few enough to show.
  constexpr std::size_t kLineWidth = 80;
  for (const auto& [label, line] : SummaryLines(application, record.application)) {
    const bool fits = in_detail || label.size() + 2 + line.size() <= kLineWidth;
    absl::StrAppendFormat(&text, "%s: %s\n", label, fits ? line : "--probes lists the counts");
  }
  const std::vector<std::string> unreached = UnreachedProbes(application, record.application);
  if (in_detail) {
    for (const std::string& probe : unreached) {
      absl::StrAppendFormat(&text, "never reached: %s\n", probe);
    }
  } else if (!unreached.empty()) {
    PrintProbeTotal(application.probes.size() - unreached.size(), application.probes.size(), text);
  }
  if (HasChangedNothing(record)) {
    absl::StrAppendFormat(&text, "warning: %s\n", kNothingChanged);
  }
}

void PrintFinding(const Finding& finding, const HuntOptions& options, const std::string& program,
                  std::string& text) {
  const HuntFailure& quickest = finding.quickest();
  const std::string to_repeat = ToRepeat(quickest, options, program);
  const std::size_t times = finding.cause.failures.size();
  absl::StrAppendFormat(&text, "broken: %s, %d time%s\n", quickest.failure.property, times,
                        times == 1 ? "" : "s");
  const auto verdict = [](const Failure& failure) {
    return failure.text.substr(0, failure.text.find('\n')) + "\n";
  };
  text += "  " + verdict(quickest.failure);
  for (const char* const start : {kMessageLine, "\nhint: ", kStarvationLine}) {
    if (const std::string rest = ProgramLineOf(quickest.failure, start); !rest.empty()) {
      absl::StrAppend(&text, "  ", start + 1, rest, "\n");
    }
  }
  // A process that crashed has not reported its events.
  absl::StrAppendFormat(&text, "  quickest with seed %d%s\n", quickest.seed,
                        quickest.events == 0 ? "" : ", after " + Counted(quickest.events, "event"));
  text += "  to repeat: " + to_repeat + "\n";
  if (quickest.failure.property == kCrash && options.external == nullptr) {
    text += "  to see where: gdb -ex run --args " + to_repeat + "\n";
  }
  text += finding.explanation;
  if (finding.shrunk.has_value()) {
    text += "  shrunk: " + Describe(*finding.shrunk) + "\n";
    if (!finding.shrunk->finished) {
      const std::string source = finding.folder.empty()
                                     ? "--" + NameOf(quickest, options)
                                     : ShrinkInPlace(finding.folder + "/shrunk.txt");
      text += "  to shrink further: " + ToShrinkFurther(source, *finding.shrunk, program) + "\n";
    }
    if (verdict(finding.shrunk->failure) != verdict(quickest.failure)) {
      text += "  in the shrunk plan: " + verdict(finding.shrunk->failure);
    }
  }
  if (!finding.folder.empty()) {
    text += "  artifacts: " + finding.folder + "\n";
  }
}

struct CloseFile {
  void operator()(std::FILE* file) const { std::fclose(file); }
};
using File = std::unique_ptr<std::FILE, CloseFile>;

File Open(const std::string& path, const char* mode) {
  File file(std::fopen(path.c_str(), mode));
  if (file == nullptr) {
    throw std::runtime_error("cannot write " + path);
  }
  return file;
}

// Returns false if any write to the file has failed.
bool Close(File file) {
  const bool good = std::ferror(file.get()) == 0;
  return std::fclose(file.release()) == 0 && good;
}

}  // namespace

std::string NameOf(const HuntFailure& failure, const HuntOptions& options) {
  return (options.plan.has_value()
              ? absl::StrFormat("plan %s --run-seed %d", ShellQuoted(options.plan_file),
                                failure.seed)
              : NameOf(PlanOrigin{failure.seed, options.budget == Budget::kBeyond})) +
         ParameterFlags(options.parameters);
}

std::string ToRepeat(const HuntFailure& failure, const HuntOptions& options,
                     const std::string& program) {
  if (options.external != nullptr) {
    return options.external->ToRepeat(failure.seed, failure.failure);
  }
  return program + " run --" + NameOf(failure, options) +
         (failure.failure.property == kDeterminism ? " --double-check" : "");
}

HuntSummary::Ending HuntSummary::Verdict() const {
  if (!record.failures.empty()) {
    return {"failed", kExitFailure};
  }
  if (interrupted) {
    return {"interrupted", kExitInterrupted};
  }
  const bool has_reached_all =
      options.application == nullptr
          ? record.NeverReached().empty()
          : UnreachedProbes(*options.application, record.application).empty();
  if (options.require_probes && !has_reached_all) {
    return {"never reached", kExitFailure};
  }
  return {"clean", kExitClean};
}

std::string HuntSummary::Text() const {
  std::string text = VersionOf(options.application) + "\n";
  for (const Finding& finding : findings) {
    PrintFinding(finding, options, program, text);
  }
  const double took = std::max(1e-9, InSeconds(record.took));
  const double work = std::max(1e-9, InSeconds(record.work));
  absl::StrAppendFormat(
      &text, "%s %s%s in %.1f s: %.0f a minute with %s%s\n", Counted(record.seeds, "seed"),
      options.seed_list ? "(" + options.seed_list->ToString() + ")"
                        : absl::StrCat("from ", record.first_seed),
      record.double_check ? ", each run twice," : "", took,
      static_cast<double>(record.seeds) * 60 / took, options.adapts_jobs ? "up to " : "",
      Counted(JobsOf(record, options), "job"));
  const bool lacks_probes = record.failures.empty() && Verdict().code == kExitFailure;
  const bool in_detail = options.lists_probes || lacks_probes;
  if (options.external != nullptr) {
    const bool any =
        std::ranges::any_of(record.faults, [](std::uint64_t count) { return count > 0; });
    const std::vector<CallCoverage> calls = options.external->Coverage(record);
    absl::StrAppendFormat(&text, "faults injected: %s\n",
                          any ? DescribeCounts(FaultsOf(record), in_detail, /*with_zeros=*/false)
                          : calls.empty() ? "none"
                                          : "none; no request triggered one");
    PrintCallCoverage(calls, in_detail, text);
    PrintDoubtfulSeeds(record, options, program, text);
  } else {
    absl::StrAppendFormat(&text, "simulated time %.0f s, %.0f x real time per job\n",
                          InSeconds(record.simulated), InSeconds(record.simulated) / work);
    if (in_detail) {
      absl::StrAppendFormat(&text, "%.0f events a second per job; %d events, %d messages\n",
                            static_cast<double>(record.events) / work, record.events,
                            record.messages);
    }
    if (options.application != nullptr) {
      PrintApplication(*options.application, record, in_detail, text);
    } else {
      PrintCoverage(record, in_detail, text);
    }
  }
  if (options.changed_since.has_value() && record.seeds > 0) {
    PrintChange(change, text);
  }
  if (record.excused > 0) {
    absl::StrAppendFormat(&text, "ended by what a lying disk had lost, which is excused: %d\n",
                          record.excused);
  }
  if (!Heap::IsMeasurable()) {
    text += "memory was not checked, because this build lacks tcmalloc\n";
  }
  if (interrupted) {
    text += "interrupted\n";
  }
  // MissedOneIn() needs a large n, and seeds that are random.
  if (record.failures.empty() && record.seeds >= 30 && options.external == nullptr &&
      change.code.lines.empty()) {
    absl::StrAppendFormat(
        &text, "a bug that fails one seed in %d would be missed with a probability of 5 %%\n",
        MissedOneIn(record.seeds));
  }
  if (lacks_probes) {
    text += "--require-probes fails this hunt, because some probes were never reached\n";
  }
  const std::size_t failed = record.failures.size();
  absl::StrAppendFormat(&text, "%d passed, %d failed\n", record.seeds - failed, failed);
  return text;
}

std::string HuntSummary::JsonLine() const {
  Json causes = Json::array();
  for (const Finding& finding : findings) {
    Json cause = CauseToJson(finding.cause, options, program);
    if (finding.shrunk.has_value()) {
      cause["shrunk"] = Json::parse(ToJson(*finding.shrunk));
    }
    if (!finding.explanation.empty()) {
      cause["explanation"] = finding.explanation;
    }
    if (!finding.folder.empty()) {
      cause["artifacts"] = finding.folder;
    }
    causes.push_back(cause);
  }
  Json probes = Json::object();
  for (std::size_t i = 0; i < kProbeCount; ++i) {
    probes[Name(static_cast<Probe>(i))] = record.probes.counts[i];
  }
  Json never = Json::array();
  for (const Probe probe : record.NeverReached()) {
    never.push_back(Name(probe));
  }
  Json json = {{"verdict", Verdict().word},
               {"first_seed", record.first_seed},
               {"seeds", record.seeds},
               {"seconds", static_cast<double>(record.took.ns / 1'000'000) / 1e3},
               {"jobs", JobsOf(record, options)},
               {"processor_seconds", static_cast<double>(record.work.ns / 1'000'000) / 1e3},
               {"simulated_seconds", record.simulated.ns / 1'000'000'000},
               {"events", record.events},
               {"messages", record.messages},
               {"excused", record.excused},
               {"failed", record.failures.size()},
               {"property", nullptr},
               {"seed", nullptr},
               {"causes", causes},
               {"faults", FaultsOf(record)},
               {"operations", ActionsOf(record)},
               {"probes", probes},
               {"never_reached", never},
               {"version", VersionOf(options.application)}};
  if (const Application* const application = options.application) {
    Json counts = CountsToJson(WithZeros(*application, record.application));
    counts["never_reached"] = UnreachedProbes(*application, record.application);
    counts["parameters"] = HuntedPlan(record.first_seed, options).parameters;
    counts["warnings"] = HasChangedNothing(record) ? Json::array({kNothingChanged}) : Json::array();
    json["application"] = counts;
  }
  if (options.external != nullptr) {
    json["pending_seeds"] = record.pending;
    json["starved_seeds"] = Json::array();
    for (const auto& [seed, failure] : record.starved) {
      json["starved_seeds"].push_back(seed);
    }
    json["starved_causes"] = Json::array();
    for (const FailureGroup& cause : GroupByCause(record.ExcusedByStarvation())) {
      json["starved_causes"].push_back(CauseToJson(cause, options, program));
    }
    json["calls"] = Json::array();
    for (const CallCoverage& call : options.external->Coverage(record)) {
      json["calls"].push_back({{"call", call.call},
                               {"tried", call.tried},
                               {"not_triggered", call.not_triggered},
                               {"pending", call.pending},
                               {"untried", call.untried}});
    }
  }
  if (options.changed_since.has_value()) {
    json["change"] = {{"lines", change.code.lines.size()},
                      {"reached_lines", ReachedLines(change)},
                      {"reaching_seeds", change.reaching_seeds},
                      {"not_reached", UnreachedCode(change)},
                      {"files_without_code", change.code.files_without_code}};
  }
  if (!record.failures.empty()) {  // reports the first failure
    json["property"] = record.failures.front().failure.property;
    json["seed"] = record.failures.front().seed;
  }
  return json.dump(-1, ' ', false, Json::error_handler_t::replace);
}

std::string HuntSummary::Failures() const {
  std::string text;
  for (const Finding& finding : findings) {
    const HuntFailure& quickest = finding.quickest();
    absl::StrAppend(&text, "seed ", quickest.seed, " failed\n");
    const std::string unshrunk = absl::StrCat(quickest.failure.text, "\nto repeat:\n",
                                              ToRepeat(quickest, options, program), "\n");
    const std::string details = (finding.explains_failure ? "" : unshrunk) + finding.explanation;
    for (absl::string_view line : absl::StrSplit(details, '\n', absl::SkipEmpty())) {
      line = absl::StripLeadingAsciiWhitespace(line);
      // These look as they do in the output of serve.
      const bool is_log = absl::StartsWith(line, "fault: ") || absl::StartsWith(line, "hint: ") ||
                          absl::StartsWith(line, "note: ");
      absl::StrAppend(&text, is_log ? "lockstep-sim: " : "", line, "\n");
    }
    const std::string report = finding.folder + "/story.html";  // a crash leaves other files
    absl::StrAppend(&text, "report: ", std::filesystem::exists(report) ? report : finding.folder,
                    "\n");
  }
  return text;
}

void WriteArtifacts(const Finding& finding, const HuntOptions& options,
                    const std::string& program) {
  std::filesystem::create_directories(finding.folder);
  const HuntFailure& quickest = finding.quickest();
  const Plan plan = HuntedPlan(quickest.seed, options);
  std::string command = ToRepeat(quickest, options, program);
  ReplaceFile(finding.folder + "/plan.txt",
              DescribeFailedPlan(plan, quickest.failure, "", command));
  std::string repeat = command + "\n";
  if (finding.shrunk.has_value()) {
    const std::string path = finding.folder + "/shrunk.txt";
    command = ToRepeat(path, finding.shrunk->failure, program);
    ReplaceFile(path, DescribeShrunkPlan(*finding.shrunk, NameOf(quickest, options), command));
    repeat += command + "\n";
  }
  ReplaceFile(finding.folder + "/repeat.txt",
              repeat + "# " + VersionOf(options.application) + "\n");
  const Failure& failure = finding.shrunk ? finding.shrunk->failure : quickest.failure;
  ReplaceFile(finding.folder + "/output.txt",
              "breaks: " + failure.property + "\n" + failure.text + "\n\n");

  const RunFunction run = RunThatRepeats(failure, options.run);
  // Opened here, because the worker cannot report an exception.
  File output = Open(finding.folder + "/output.txt", "a");
  std::setvbuf(output.get(), nullptr, _IOLBF, BUFSIZ);  // the run may crash
  File page = Open(finding.folder + "/story.html", "w");
  WorkerPool pool(1, options.seed_time_max, [&](std::string_view) {
    (void)RunGuarded(
        run, finding.shrunk ? finding.shrunk->plan : plan,
        {.trace = output.get(), .page = page.get(), .provenance = ProvenanceOf(plan, command)});
    return std::string(Close(std::move(output)) && Close(std::move(page)) ? "" : "cannot write");
  });
  pool.Order(0, "");
  while (pool.Busy()) {
    // A run that crashes has still written its trace up to the crash.
    for (const WorkerPool::Outcome& outcome : pool.Wait(Seconds(1))) {
      if (!outcome.answer.empty()) {
        throw std::runtime_error(outcome.answer + " the trace to " + finding.folder);
      }
    }
  }
  std::error_code ignored;
  if (std::filesystem::is_empty(finding.folder + "/story.html", ignored)) {  // the run crashed
    std::filesystem::remove(finding.folder + "/story.html", ignored);
  }
}

void ReplaceFile(const std::string& path, const std::string& text) {
  const std::string temporary = path + ".new";
  {
    std::ofstream file(temporary, std::ios::binary);
    file << text;
    file.close();
    if (!file) {
      throw std::runtime_error("cannot write " + temporary);
    }
  }
  std::filesystem::rename(temporary, path);
}

}  // namespace lockstep::sim
