// `lockstep-sim hunt -- COMMAND`. The first seeds try each kind of fault at each call of a healthy run, and the later ones
// are random. Each failure is saved when it happens, since it may not repeat.

#include <algorithm>
#include <filesystem>
#include <stdexcept>
#include <system_error>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "server/shell/os/read_file.h"
#include "sim/faults/faults.h"
#include "sim/hunt/hunt_report.h"
#include "sim/hunt/junit_report.h"
#include "sim/shell/command_runner.h"
#include "sim/shell/fault_shrinker.h"
#include "sim/shell/front.h"
#include "sim/shell/serve.h"
#include "sim/shell/unused_faults.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

std::string DescribeRate(const ShrunkFaults& shrunk) {
  return absl::StrCat(
      shrunk.runs == 0 ? "did not finish again"
                       : absl::StrCat("failed in ", shrunk.failures, " of ",
                                      Counted(static_cast<std::uint64_t>(shrunk.runs), "run")),
      shrunk.starved == 0 ? ""
                          : absl::StrCat("; ignored ", shrunk.starved, " that the host starved"),
      shrunk.is_complete ? ""
      : Interrupted()    ? "; interrupted"
                         : "; stopped early, see --shrink-time");
}

class CommandSubject final : public ExternalSubject {
 public:
  CommandSubject(const ServeCommand& command, const CommandRunner& runner, ProgramProfile profile,
                 const HuntOptions& hunt, const std::string& program)
      : command_(command),
        runner_(runner),
        profile_(std::move(profile)),
        hunt_(hunt),
        program_(program) {}

  RunResult Run(std::uint64_t seed) const override {
    LiveResult result =
        runner_.RunInWorker(FaultsOf(seed), seed, hunt_.folder ? SeedDirectory(seed) : "");
    if (!result.run.failure.has_value()) {
      PrintLog(seed, result);
      Discard(seed);
    } else if (hunt_.folder.has_value() && result.run.failure->property != kCrash) {
      try {
        Save(result, SeedDirectory(seed));
      } catch (const std::runtime_error& error) {
        result.run.failure->text += std::string("\nnot saved: ") + error.what();
      }
    }
    result.run.notices.unused = GeneratedAmong(result.run.notices.unused, GeneratedFor(seed));
    return result.run;
  }

  void Discard(std::uint64_t seed) const override {
    if (hunt_.folder.has_value()) {
      std::error_code ignored;
      std::filesystem::remove_all(SeedDirectory(seed), ignored);
    }
  }

  std::string ToRepeat(std::uint64_t seed, const Failure& failure) const override {
    return CommandLine(BegunFaults(FaultsOf(seed), failure), seed,
                       command_.timeout || failure.text.starts_with(kTimedOut));
  }

  std::string Identity() const override {
    return absl::StrCat(
        absl::StrJoin(generation_.kinds, ",",
                      [](std::string* to, FaultKind kind) { *to += RowOf(kind).name; }),
        " ", generation_.outage_max.ns, " ", ShellQuoted(command_.prefix), " ",
        CommandLine(given_, 0, command_.timeout.has_value()));
  }

  std::vector<CallCoverage> Coverage(const HuntRecord& record) const override {
    std::vector<CallCoverage> calls;
    for (const CallSite& site : profile_.sites) {
      CallCoverage call{.call = DescribeRequests(site.trigger)};
      for (std::uint64_t seed = 1; seed <= singles_.size(); ++seed) {
        const Fault& fault = singles_[seed - 1].fault;
        RequestTrigger trigger = fault.request.value();
        trigger.after.reset();
        const bool is_done = seed >= record.first_seed && seed < record.next_seed &&
                             !record.under_way.contains(seed) &&
                             (!hunt_.seed_list || hunt_.seed_list->Contains(seed));
        if (DescribeRequests(trigger) == call.call) {
          (!is_done                               ? call.untried
           : record.without_faults.contains(seed) ? call.not_triggered
           : record.pending.contains(seed)        ? call.pending
                                                  : call.tried)
              .push_back(NameOfSingleFault(fault));
        }
      }
      if (!singles_.empty()) {
        calls.push_back(std::move(call));
      }
    }
    return calls;
  }

  Investigation Investigate(std::uint64_t seed, const Failure& failure) const override {
    const bool shrinks = hunt_.shrink && !Interrupted() && failure.property != kCrash &&
                         failure.property != kHang && failure.property != kEscape;
    ShrunkFaults shrunk;
    if (shrinks) {
      absl::FPrintF(stderr, "shrinking seed %d\n", seed);
      shrunk = ShrinkFaults(runner_, FaultsOf(seed), seed, failure, hunt_.shrink_time);
    }
    if (!shrunk.failed_run.has_value()) {
      return {.explanation =
                  shrinks ? "  not shrunk: when repeated, it " + DescribeRate(shrunk) + "\n" : "",
              .is_sporadic = shrunk.runs > 0,
              .save = [this, seed](const std::string& directory) { CopySeed(seed, directory); }};
    }
    const Failure& again = shrunk.failed_run->run.failure.value();
    const std::vector<Fault> faults = BegunFaults(shrunk.faults, again);
    return {.explanation = absl::StrCat(
                "  shrunk to ", Counted(faults.size(), "fault"), ", and ", DescribeRate(shrunk),
                ":\n    ",
                CommandLine(faults, seed,
                            command_.timeout || shrunk.failed_run->exit_code == kExitTimedOut),
                "\n    ", absl::StrReplaceAll(again.text, {{"\n", "\n    "}}), "\n"),
            .is_shrunk = true,
            .save = [this, run = *shrunk.failed_run](const std::string& directory) {
              Save(run, directory);
            }};
  }

 private:
  std::vector<Fault> GeneratedFor(std::uint64_t seed) const {
    if (seed < 1 || seed > singles_.size()) {
      return DrawProgramFaults(seed, profile_, generation_);
    }
    const auto& [fault, cause] = singles_[seed - 1];
    return cause.has_value() ? std::vector{*cause, fault} : std::vector{fault};
  }

  std::vector<Fault> FaultsOf(std::uint64_t seed) const {
    std::vector<Fault> faults = GeneratedFor(seed);
    faults.insert(faults.end(), given_.begin(), given_.end());
    return faults;
  }

  // Prints the hints of a seed that has passed, and the faults that it has not tried.
  static void PrintLog(std::uint64_t seed, const LiveResult& result) {
    std::vector<std::string> lines = result.log;
    std::erase_if(lines, [](const std::string& line) { return line.starts_with("fault: "); });
    for (const auto& [label, notices] : {std::pair("still pending: ", &result.run.notices.pending),
                                         std::pair("never began: ", &result.run.notices.unused)}) {
      if (!notices->empty()) {
        lines.push_back(
            label + absl::StrJoin(*notices, ", ", [](std::string* to, const FaultNotice& notice) {
              absl::StrAppend(to, "'", notice.fault, "'");
            }));
      }
    }
    for (const std::string& line : lines) {
      absl::FPrintF(stderr, "%s", absl::StrCat("seed ", seed, ": ", line, "\n"));
    }
  }

  void CopySeed(std::uint64_t seed, const std::string& directory) const {
    std::filesystem::create_directories(directory);
    if (std::filesystem::exists(SeedDirectory(seed))) {
      std::filesystem::copy(SeedDirectory(seed), directory,
                            std::filesystem::copy_options::recursive |
                                std::filesystem::copy_options::overwrite_existing);
    }
  }

  std::string SeedDirectory(std::uint64_t seed) const {
    return absl::StrCat(*hunt_.folder, "/seed-", seed);
  }

  std::string CommandLine(const std::vector<Fault>& faults, std::uint64_t schedule,
                          bool has_timeout) const {
    std::string line = program_ + " serve";
    if (command_.clock != ClockKind::kReal) {
      line += command_.clock == ClockKind::kExact
                  ? absl::StrCat(" --clock exact --schedule ", schedule)
                  : " --clock virtual";
    }
    for (const Fault& fault : faults) {
      line += " --fault " + ShellQuoted(DescribeForUser(fault));
    }
    const auto add = [&line](bool is_needed, const auto&... words) {
      if (is_needed) {
        absl::StrAppend(&line, " ", words...);
      }
    };
    add(command_.nodes != ServeCommand().nodes, "--nodes ", command_.nodes);
    add(command_.first_port != 0, "--port ", command_.first_port);
    add(command_.endpoints != ServeCommand().endpoints, "--endpoints ", command_.endpoints);
    add(command_.uses_stand_in, "--stand-in");
    add(has_timeout, "--timeout ", runner_.timeout().ns / 1'000'000, "ms");
    add(command_.double_check, "--double-check");
    add(command_.fails_on_hints, "--fail-on-hints");
    line += " --";
    for (const std::string& word : command_.command) {
      line += " " + ShellQuoted(word);
    }
    return line;
  }

  void Save(const LiveResult& result, const std::string& directory) const {
    std::filesystem::create_directories(directory);
    ReplaceFile(directory + "/plan.txt", RecordedPlan(result));
    ReplaceFile(directory + "/output.txt", result.output);
    WriteReportOf(result, directory + "/story.html",
                  program_ + " run --plan " + ShellQuoted(directory + "/plan.txt"));
  }

  const ServeCommand& command_;
  const CommandRunner& runner_;
  const ProgramProfile profile_;
  const HuntOptions& hunt_;
  const std::string& program_;
  const ProgramPlanOptions generation_ = runner_.plan_options();
  const std::vector<SingleFault> singles_ = SingleFaults(profile_, generation_);
  const std::vector<Fault> given_ = GivenPlan(command_).faults;
};

// A resumed hunt keeps its first profile, so that its seeds keep their faults.
ProgramProfile KeptProfile(const ProgramProfile& measured, const std::string& directory) {
  const std::string path = directory + "/calls.json";
  if (!std::filesystem::exists(directory + "/hunt.json") || !std::filesystem::exists(path)) {
    std::filesystem::create_directories(directory);
    ReplaceFile(path, WriteProfile(measured) + "\n");
  }
  const absl::StatusOr<std::string> text = server::ReadFile(path);
  ThrowIfError(text.status());
  try {
    return ReadProfile(*text);
  } catch (const std::runtime_error& error) {
    throw std::runtime_error(path + ": " + error.what());
  }
}

}  // namespace

int HuntCommand(const ServeCommand& command, HuntOptions options, const std::string& program) {
  if (options.require_probes || options.budget == Budget::kBeyond) {
    throw UsageError("--require-probes and --beyond do not apply to a command");
  }
  CatchInterrupts();
  bool can_report = false;
  try {
    if (options.junit.has_value()) {
      if (options.folder.has_value()) {
        std::filesystem::create_directories(*options.folder);  // the report may be in it
      }
      ReplaceFile(*options.junit, JunitErrorReport("the hunt did not finish"));
      can_report = true;
    }
    CommandRunner runner(command, &options);
    const ProgramProfile profile = runner.RunHealthy();
    if (Interrupted()) {
      return kExitInterrupted;
    }
    const CommandSubject subject(command, runner,
                                 options.folder ? KeptProfile(profile, *options.folder) : profile,
                                 options, program);
    if (const ProgramPlanOptions faults = runner.plan_options();
        !faults.kinds.empty() && SingleFaults(profile, faults).empty()) {
      absl::FPrintF(stderr,
                    "lockstep-sim: warning: no fault will be generated, since none can affect "
                    "these calls and %s\n",
                    Counted(static_cast<std::uint64_t>(faults.nodes), "member"));
    }
    options.seed_time_max = options.seed_time_max + runner.timeout() * 2;
    options.external = &subject;
    return Hunt(options, program);
  } catch (const std::runtime_error& error) {
    try {
      if (can_report) {
        ReplaceFile(*options.junit, JunitErrorReport(error.what()));
      }
    } catch (const std::runtime_error& unwritten) {
      throw UsageError(absl::StrCat(error.what(), "; ", unwritten.what()));
    }
    throw UsageError(error.what());
  }
}

}  // namespace lockstep::sim
