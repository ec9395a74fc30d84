// `lockstep-sim hunt -- COMMAND`. Unlike a plan, a command may fail only sometimes: each failure is saved when it
// happens, and shrinking tries a set of faults several times before it gives up on it.

#include <algorithm>
#include <exception>
#include <filesystem>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "sim/faults/faults.h"
#include "sim/hunt/hunt_report.h"
#include "sim/hunt/stopwatch.h"
#include "sim/program/program.h"
#include "sim/shell/serve.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

constexpr int kRepeatsToRate = 3;  // runs that estimate how often a set of faults fails
constexpr int kAttemptsMax = 12;   // of a set that rarely fails
constexpr Duration kFirstRunTimeout = Seconds(600);

bool HasHint(const Failure& failure) { return failure.text.find("\nhint: ") != std::string::npos; }

// Finds fewer faults with which the command fails for the same cause, and still gets a hint if it had one.
class FaultShrinker {
 public:
  FaultShrinker(Plan plan, const Failure& failure, const LiveOptions& live, Duration time)
      : plan_(std::move(plan)), cause_(CauseOf(failure)), live_(live), time_(time) {}

  void Shrink() {
    while (!best_ && runs_ < kAttemptsMax && HasTime()) {
      Rate();
    }
    if (!best_) {
      return;
    }
    Try({});
    // One kind is usually to blame, and the last fault is the likeliest.
    std::set<FaultKind> tried;
    const std::vector<Fault> all = plan_.faults;
    for (auto last = all.rbegin(); last != all.rend(); ++last) {
      std::vector<Fault> same = all;
      std::erase_if(same, [&](const Fault& fault) { return fault.kind != last->kind; });
      if (tried.insert(last->kind).second && Try(same)) {
        break;
      }
    }
    for (std::ptrdiff_t count = std::ssize(plan_.faults); count > 1;) {
      count = (count + 1) / 2;
      for (std::ptrdiff_t first = 0;
           first < std::ssize(plan_.faults) && count < std::ssize(plan_.faults);) {
        std::vector<Fault> fewer = plan_.faults;
        fewer.erase(fewer.begin() + first,
                    fewer.begin() + std::min(first + count, std::ssize(fewer)));
        first += Try(fewer) ? 0 : count;
      }
    }
    Rate();
  }

  // The last run that failed, if any did.
  const std::optional<LiveResult>& best() const { return best_; }
  const std::vector<Fault>& faults() const { return plan_.faults; }
  std::string DescribeRate() const {
    return absl::StrCat("failed in ", failures_, " of ",
                        Counted(static_cast<std::uint64_t>(runs_), "run"),
                        HasTime() ? "" : "; stopped early, see --shrink-time");
  }

 private:
  bool HasTime() const { return !Interrupted() && watch_.Elapsed() < time_; }

  // If the command fails, keeps those of `faults` that began.
  bool Fails(const std::vector<Fault>& faults) {
    Plan plan = plan_;
    plan.faults = faults;
    LiveResult result = RunLive(plan, live_);
    if (!result.run.failure || CauseOf(*result.run.failure) != cause_ || Interrupted() ||
        (best_ && HasHint(*best_->run.failure) && !HasHint(*result.run.failure))) {
      return false;
    }
    plan_.faults = result.faults;  // these include any that the command injects itself
    std::erase_if(plan_.faults,
                  [&](const Fault& fault) { return std::ranges::count(plan.faults, fault) == 0; });
    best_ = std::move(result);
    return true;
  }

  void Rate() {
    for (int i = 0; i < kRepeatsToRate && HasTime(); ++i, ++runs_) {
      failures_ += Fails(plan_.faults) ? 1 : 0;
    }
  }

  bool Try(const std::vector<Fault>& faults) {
    attempts_ =
        std::max(attempts_, std::min(kAttemptsMax, failures_ == runs_ ? 2 : 3 * runs_ / failures_));
    for (int attempt = 1; attempt <= attempts_ && faults.size() < plan_.faults.size() && HasTime();
         ++attempt) {
      if (Fails(faults)) {
        runs_ = attempt;
        failures_ = 1;
        return true;
      }
    }
    return false;
  }

  Plan plan_;
  const std::string cause_;
  const LiveOptions& live_;
  const Duration time_;
  const Stopwatch watch_;
  std::optional<LiveResult> best_;
  int attempts_ = 0;
  int runs_ = 0;  // with the current faults
  int failures_ = 0;
};

class CommandSubject final : public ExternalSubject {
 public:
  CommandSubject(const ServeCommand& command, const LiveOptions& live, const HuntOptions& hunt,
                 const std::string& program)
      : command_(command), live_(live), hunt_(hunt), program_(program) {}

  Plan PlanOfSeed(std::uint64_t seed) const {
    ServeCommand command = command_;
    command.seed = seed;
    return PlanOf(command);
  }

  RunResult Run(std::uint64_t seed) const override {
    try {
      LiveResult result = RunLive(PlanOfSeed(seed), live_);
      if (result.run.failure.has_value()) {
        try {
          if (hunt_.folder.has_value()) {
            Save(result, SeedDirectory(seed));
          }
        } catch (const std::runtime_error& error) {
          result.run.failure->text += std::string("\nnot saved: ") + error.what();
        }
        return result.run;
      }
      for (const std::string& line : result.log) {
        if (!line.starts_with("fault: ")) {
          absl::FPrintF(stderr, "%s", absl::StrCat("seed ", seed, ": ", line, "\n"));
        }
      }
      return result.run;
    } catch (const std::exception& exception) {
      return {.failure = Failure{kCrash, exception.what()}};
    }
  }

  std::string ToRepeat(std::uint64_t seed) const override {
    return CommandLine(
        absl::StrCat(" --seed ", seed, command_.kinds.empty() ? "" : " --faults ",
                     absl::StrJoin(command_.kinds, ","),
                     command_.prefix.empty() ? "" : " --prefix " + ShellQuoted(command_.prefix)),
        command_.faults);
  }

  std::string Investigate(std::uint64_t seed, const Failure& failure,
                          const std::string& directory) const override {
    FaultShrinker shrinker(PlanOfSeed(seed), failure, live_, hunt_.shrink_time);
    // A crash of the simulator would end this process.
    const bool shrinks =
        hunt_.shrink && !Interrupted() && failure.property != kCrash && failure.property != kHang;
    if (shrinks) {
      absl::FPrintF(stderr, "shrinking seed %d\n", seed);
      shrinker.Shrink();
    }
    if (!shrinker.best().has_value()) {
      if (!directory.empty() && std::filesystem::exists(SeedDirectory(seed))) {
        std::filesystem::copy(SeedDirectory(seed), directory,
                              std::filesystem::copy_options::recursive |
                                  std::filesystem::copy_options::overwrite_existing);
      }
      return shrinks ? "  not shrunk: when repeated, it " + shrinker.DescribeRate() + "\n" : "";
    }
    if (!directory.empty()) {
      Save(*shrinker.best(), directory);
    }
    std::vector<std::string> faults;
    for (const Fault& fault : shrinker.faults()) {
      faults.push_back(Describe(fault));
    }
    return absl::StrCat(
        "  shrunk to ", Counted(faults.size(), "fault"), ", and ", shrinker.DescribeRate(),
        ":\n    ",
        CommandLine(
            !command_.timeout && shrinker.best()->exit_code == kExitTimedOut ? TimeoutFlag() : "",
            faults),
        "\n    ", absl::StrReplaceAll(shrinker.best()->run.failure->text, {{"\n", "\n    "}}),
        "\n");
  }

 private:
  std::string SeedDirectory(std::uint64_t seed) const {
    return absl::StrCat(*hunt_.folder, "/seed-", seed);
  }

  std::string TimeoutFlag() const {
    return absl::StrCat(" --timeout ", live_.timeout->ns / 1'000'000, "ms");
  }

  std::string CommandLine(const std::string& flags, const std::vector<std::string>& faults) const {
    std::string line = program_ + " serve" + flags;
    for (const std::string& fault : faults) {
      line += " --fault " + ShellQuoted(fault);
    }
    absl::StrAppend(
        &line,
        command_.nodes == ServeCommand().nodes ? "" : absl::StrCat(" --nodes ", command_.nodes),
        command_.timeout ? TimeoutFlag() : "",
        command_.fails_on_hints ? " --fail-on-hints --" : " --");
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
  const LiveOptions& live_;
  const HuntOptions& hunt_;
  const std::string& program_;
};

// Checks that a hunt can tell anything about the command, and returns the time of one run.
Duration RunWithoutFaults(Plan plan, const LiveOptions& live) {
  plan.faults.clear();
  plan.recording.fails_on_hints = false;
  const Stopwatch watch;
  const LiveResult result = RunLive(plan, live);
  if (result.run.failure.has_value()) {
    throw UsageError("even without faults, " + result.run.failure->text);
  }
  if (result.calls == 0) {
    throw UsageError(
        "the command made no call: it must use the endpoints in ETCDCTL_ENDPOINTS, and no cached "
        "result (go test -count=1)");
  }
  return watch.Elapsed();
}

}  // namespace

int HuntCommand(const ServeCommand& command, HuntOptions options, const std::string& program) {
  if (options.double_check || options.require_probes || options.budget == Budget::kBeyond) {
    throw UsageError("--double-check, --require-probes and --beyond do not apply to a command");
  }
  LiveOptions live{.command = command.command,
                   .timeout = command.timeout.value_or(kFirstRunTimeout),
                   .records = options.folder.has_value(),
                   .captures = true};
  const CommandSubject subject(command, live, options, program);
  try {
    const Duration healthy = RunWithoutFaults(subject.PlanOfSeed(options.first_seed), live);
    live.timeout = command.timeout.value_or(Seconds(60 + 10 * healthy.ns / Seconds(1).ns));
  } catch (const std::runtime_error& error) {
    throw UsageError(error.what());
  }
  options.seed_time_max = options.seed_time_max + *live.timeout * 2;
  options.external = &subject;
  return Hunt(options, program);
}

}  // namespace lockstep::sim
