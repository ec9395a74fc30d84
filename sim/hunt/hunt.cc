#include "sim/hunt/hunt.h"

#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <exception>
#include <filesystem>
#include <fstream>
#include <map>
#include <sstream>
#include <stdexcept>
#include <string_view>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"
#include "sim/hunt/application_report.h"
#include "sim/hunt/breakpoints.h"
#include "sim/hunt/changed_code.h"
#include "sim/hunt/crash_site.h"
#include "sim/hunt/hunt_record.h"
#include "sim/hunt/hunt_report.h"
#include "sim/hunt/junit_report.h"
#include "sim/hunt/seed_picker.h"
#include "sim/hunt/shrink.h"
#include "sim/hunt/shrink_report.h"
#include "sim/hunt/starved_runs.h"
#include "sim/hunt/stopwatch.h"
#include "sim/hunt/worker_pool.h"
#include "sim/plan/format/text.h"
#include "sim/trace/describe.h"
#include "sim/trace/trace.h"

namespace lockstep::sim {
namespace {

constexpr Duration kSaveEvery = Seconds(2);

// Set by signal handlers, which may do nothing else.
volatile sig_atomic_t interrupt_signal = 0;

std::string ReadFile(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  std::ostringstream text;
  text << file.rdbuf();
  return text.str();
}

// Names this build: a differently built program is taken for another one, although its seeds should
// mean the same.
std::string ThisProgram() {
  const std::string program = ReadFile("/proc/self/exe");
  return std::to_string(program.size()) + "-" + std::to_string(FingerprintOf(program));
}

std::string Indented(const std::string& text) {
  std::string indented;
  for (std::size_t i = 0; i < text.size(); ++i) {
    indented += text[i];
    if (text[i] == '\n' && i + 1 < text.size()) {
      indented += "  ";
    }
  }
  return indented;
}

// "01-election-safety": what is broken, as the name of a folder.
std::string FolderName(std::size_t number, const std::string& property) {
  std::string name = absl::StrFormat("%02d-", number);
  for (const char c : property) {
    name += absl::ascii_isalnum(static_cast<unsigned char>(c)) ? c : '-';
  }
  return name;
}

class Hunter {
 public:
  Hunter(const HuntOptions& options, const std::string& program)
      : options_(options), program_(program), people_(options.json ? stderr : stdout) {}

  int Run() {
    CatchInterrupts();
    if (options_.changed_since.has_value()) {
      WatchChangedCode();
    }
    Begin();
    DiscardUnfinishedRuns();
    earlier_ = record_.took;
    watch_ = Stopwatch();
    do {
      Search();
      DiscardUnfinishedRuns();
    } while (DismissSporadicFailures());
    const bool interrupted = Interrupted();
    const HuntSummary summary{record_,     LookInto(GroupByCause(record_.failures)),
                              options_,    program_,
                              interrupted, change_};
    Tell(summary);
    return summary.Verdict().code;
  }

 private:
  // ---- Searching

  void WatchChangedCode() {
    change_.code = FindChangedCode(*options_.changed_since);
    if (change_.code.lines.empty()) {
      Say("no function of this program has changed, so the seeds run in order\n");
      return;
    }
    PrepareBreakpoints(change_.code.lines);
    change_.reach_counts.resize(change_.code.lines.size());
    picker_.emplace(
        options_.first_seed, [this](std::uint64_t seed) { return HuntedPlan(seed, options_); },
        change_.code.lines.size());
  }

  // Takes up the hunt in the folder, or begins one.
  void Begin() {
    if (options_.folder.has_value()) {
      std::filesystem::create_directories(*options_.folder);
    }
    if (options_.junit.has_value()) {
      // Fails now rather than after the hunt, and leaves no earlier hunt's result.
      ReplaceFile(*options_.junit, JunitErrorReport("the hunt did not finish"));
    }
    record_.double_check = options_.double_check;
    record_.beyond = options_.budget == Budget::kBeyond;
    record_.first_seed = record_.next_seed = options_.first_seed;
    if (!options_.folder.has_value()) {
      return;
    }
    record_.program = ThisProgram();  // reads the whole executable
    if (options_.external != nullptr) {
      record_.program += "-" + std::to_string(FingerprintOf(options_.external->Identity()));
    }
    if (options_.plan.has_value()) {
      record_.program += "-" + std::to_string(FingerprintOf(WritePlan(*options_.plan)));
    }
    if (options_.changed_since.has_value()) {
      record_.program += "-changed";  // its seeds have gaps, so no hunt can resume it
    }
    if (options_.seed_list.has_value()) {
      record_.program += "-" + std::to_string(FingerprintOf(options_.seed_list->ToString()));
    }
    record_.program += ParameterFlags(HuntedPlan(options_.first_seed, options_).parameters);
    if (!std::filesystem::exists(RecordFile())) {
      return;
    }
    if (!options_.resume) {
      throw std::runtime_error(*options_.folder + " already contains a hunt: " +
                               (options_.changed_since.has_value()
                                    ? "use another directory, because --changed-since cannot resume"
                                    : "continue it with --resume, or use another directory"));
    }
    std::string error;
    const std::optional<HuntRecord> earlier = ReadRecord(ReadFile(RecordFile()), &error);
    if (!earlier.has_value()) {
      throw std::runtime_error(RecordFile() + ": " + error);
    }
    if (earlier->program != record_.program) {
      throw std::runtime_error(RecordFile() + " is of another build of this program" +
                               (options_.external != nullptr      ? ", or of another command line"
                                : options_.application != nullptr ? ", or has other parameters"
                                                                  : "") +
                               ", or has another --plan, --seed-list or --changed-since");
    }
    if (earlier->first_seed != record_.first_seed ||
        earlier->double_check != record_.double_check || earlier->beyond != record_.beyond) {
      throw std::runtime_error(
          RecordFile() + " is of a hunt with another --start-seed, --double-check or --beyond");
    }
    record_ = *earlier;
    Say("going on after " + Counted(record_.seeds, "seed") + "\n");
  }

  void Search() {
    WorkerPool pool(
        options_.jobs, options_.seed_time_max,
        [this](std::string_view order) { return RunSeed(order); }, options_.adapts_jobs);
    to_repeat_.assign(record_.under_way.begin(), record_.under_way.end());
    StarvedRuns starved;
    while (true) {
      // A starved seed is repeated even after the time limit, since it may have found a bug.
      while (starved.HasRoomIn(pool) && !Interrupted() && !HasEnough() &&
             (starved.has_waiting() || HasBudget())) {
        const std::optional<std::uint64_t> again = starved.TakeNext();
        const std::uint64_t seed = again.has_value() ? *again : NextSeed();
        pool.Order(seed, std::to_string(seed));
      }
      record_.peak_jobs = std::max(record_.peak_jobs, pool.busy_workers());
      // The runs of an external program may have minutes to go.
      if (!pool.Busy() || Interrupted() || (options_.external != nullptr && HasEnough())) {
        break;
      }
      for (WorkerPool::Outcome& outcome : pool.Wait(Milliseconds(200))) {
        if (options_.external == nullptr) {
          const std::vector<bool> reached = TakeReachedLines(outcome.answer);
          Count(outcome.id, ResultOf(outcome), reached);
        } else if (Interrupted()) {
          break;  // Ctrl-C also reaches an external program, which then fails
        } else if (const RunResult result = ResultOfCommand(outcome);
                   starved.Defer(outcome.id, result, pool)) {
          ReportStarved(outcome.id, result);
        } else {
          Count(outcome.id, result, {});
        }
      }
      record_.took = earlier_ + watch_.Elapsed();
      ShowProgress();
      Save(false);
    }
    record_.took = earlier_ + watch_.Elapsed();
    ClearProgress();
    Save(true);
  }

  void ReportStarved(std::uint64_t seed, const RunResult& result) {
    record_.starved.try_emplace(seed, result.failure.value());
    options_.external->Discard(seed);
    ClearProgress();
    Say(absl::StrFormat("seed %d will be repeated (%s): %s\n", seed,
                        CauseOf(result.failure.value()), result.starvation));
  }

  // Investigates the failures that have stopped the search. Returns true if none repeats, so that it continues.
  bool DismissSporadicFailures() {
    if (options_.external == nullptr || !HasEnough()) {
      return false;
    }
    to_repeat_.assign(record_.under_way.begin(), record_.under_way.end());
    for (const HuntFailure& failure : record_.failures) {
      if (record_.sporadic.contains(failure.seed)) {
        continue;
      }
      if (Interrupted() || !HasBudget() || !InvestigationOf(failure).is_sporadic) {
        return false;
      }
      record_.sporadic.insert(failure.seed);
      Say(absl::StrFormat("the failure of seed %d does not repeat, so the hunt continues\n",
                          failure.seed));
    }
    return true;
  }

  void DiscardUnfinishedRuns() const {
    for (const std::uint64_t seed : record_.under_way) {
      if (options_.external != nullptr) {
        options_.external->Discard(seed);
      }
    }
  }

  // In a worker. Returns the run's report, and then a digit for each changed line: 1 if it was reached.
  std::string RunSeed(std::string_view order) const {
    const std::uint64_t seed = std::stoull(std::string(order));
    if (options_.external != nullptr) {
      return WriteReport(options_.external->Run(seed));
    }
    const RunFunction run = options_.application == nullptr || options_.double_check
                                ? options_.run
                                : RunOfApplicationSeed(seed - options_.first_seed);
    SetBreakpoints(change_.code.lines);
    std::string answer = WriteReport(RunGuarded(run, HuntedPlan(seed, options_), {}));
    for (const ChangedLine& line : change_.code.lines) {
      answer += WasReached(line) ? '1' : '0';
    }
    return answer;
  }

  // Removes those digits. The answer of a worker that has died is empty.
  std::vector<bool> TakeReachedLines(std::string& answer) const {
    std::vector<bool> reached(change_.code.lines.size());
    for (std::size_t line = reached.size(); line-- > 0 && !answer.empty(); answer.pop_back()) {
      reached[line] = answer.back() == '1';
    }
    return reached;
  }

  bool HasEnough() const {
    return !options_.keep_going && record_.failures.size() > record_.sporadic.size();
  }

  bool HasBudget() const {
    if (options_.time.has_value() && earlier_ + watch_.Elapsed() >= *options_.time) {
      return false;
    }
    return !to_repeat_.empty() || !options_.seeds.has_value() ||
           record_.seeds + record_.under_way.size() < *options_.seeds;
  }

  std::uint64_t NextSeed() {
    if (!to_repeat_.empty()) {
      const std::uint64_t seed = to_repeat_.back();
      to_repeat_.pop_back();
      return seed;
    }
    if (options_.seed_list.has_value()) {
      record_.next_seed = options_.seed_list->FirstFrom(record_.next_seed).value();
    }
    const std::uint64_t seed = picker_.has_value() ? picker_->Pick() : record_.next_seed++;
    record_.under_way.insert(seed);
    return seed;
  }

  void Count(std::uint64_t seed, const RunResult& result, const std::vector<bool>& reached) {
    record_.Count(seed, result);
    if (picker_.has_value()) {
      picker_->Learn(seed, result.work, reached);
      change_.reach_counts = picker_->reach_counts();
      change_.reaching_seeds += std::count(reached.begin(), reached.end(), true) > 0 ? 1 : 0;
    }
    if (options_.external != nullptr &&
        (result.faults == FaultCounts() || !result.notices.unused.empty())) {
      record_.without_faults.insert(seed);
    }
    if (!result.failure.has_value()) {
      if (!result.notices.pending.empty()) {
        record_.pending.insert(seed);
      }
      return;
    }
    ClearProgress();
    const HuntFailure& failure = record_.failures.back();
    Say("seed " + std::to_string(seed) + " FAILED: " + failure.failure.property + "\n  " +
        Indented(failure.failure.text) + "\n  to repeat: " + ToRepeat(failure, options_, program_) +
        "\n");
  }

  std::string RecordFile() const { return *options_.folder + "/hunt.json"; }

  void Save(bool now) {
    if (options_.folder.has_value() && (now || watch_.Elapsed() - saved_ >= kSaveEvery)) {
      saved_ = watch_.Elapsed();
      ReplaceFile(RecordFile(), WriteRecord(record_));
    }
  }

  // ---- What was found

  std::vector<Finding> LookInto(std::vector<FailureGroup> causes) {
    std::vector<Finding> findings;
    for (FailureGroup& cause : causes) {
      // Prefers a failure that has repeated, and then one that still may.
      std::ranges::stable_sort(cause.failures, {}, [this](const HuntFailure& failure) {
        return record_.sporadic.contains(failure.seed)  ? 2
               : investigations_.contains(failure.seed) ? 0
                                                        : 1;
      });
      Finding finding{.cause = std::move(cause)};
      if (options_.folder.has_value()) {
        finding.folder = *options_.folder + "/" +
                         FolderName(findings.size() + 1, finding.quickest().failure.property);
      }
      if (options_.external != nullptr) {
        const Investigation& investigation = InvestigationOf(finding.quickest());
        finding.explanation = investigation.explanation;
        finding.explains_failure = investigation.is_shrunk;
        if (options_.folder.has_value()) {
          investigation.save(finding.folder);
        }
      } else {
        if (options_.application != nullptr && finding.quickest().failure.property == kCrash &&
            !Interrupted()) {
          const std::string site =
              FindCrashSite(HuntedPlan(finding.quickest().seed, options_), options_.seed_time_max);
          finding.explanation = site.empty() ? "" : "  in progress at the crash: " + site + "\n";
        }
        if (options_.shrink && !Interrupted()) {
          Shrink(finding);
        }
        if (options_.folder.has_value()) {
          WriteArtifacts(finding, options_, program_);
        }
      }
      findings.push_back(std::move(finding));
    }
    return findings;
  }

  const Investigation& InvestigationOf(const HuntFailure& failure) {
    if (!investigations_.contains(failure.seed)) {
      investigations_[failure.seed] = options_.external->Investigate(failure.seed, failure.failure);
    }
    return investigations_.at(failure.seed);
  }

  void Shrink(Finding& finding) {
    const std::uint64_t seed = finding.quickest().seed;
    ShrinkOptions shrink{.jobs = options_.jobs,
                         .time = options_.shrink_time,
                         .run = RunThatRepeats(finding.quickest().failure, options_.run)};
    shrink.progress = [&](const std::string& line) {
      if (show_progress_) {
        absl::FPrintF(stderr, "\r\033[Kshrinking seed %d: %s", seed, line);
      }
    };
    shrink.stop = Interrupted;
    if (!show_progress_) {
      absl::FPrintF(stderr, "shrinking seed %d\n", seed);
    }
    finding.shrunk = sim::Shrink(HuntedPlan(seed, options_), shrink);
    ClearProgress();
    if (finding.shrunk.has_value() &&
        !SameWay(finding.shrunk->failure, finding.quickest().failure)) {
      finding.shrunk.reset();
    }
    if (finding.shrunk.has_value() && !options_.folder.has_value()) {
      Say(DescribeShrunkPlan(*finding.shrunk, NameOf(finding.quickest(), options_),
                             program_ + " run --plan FILE"));
    }
  }

  void Tell(const HuntSummary& summary) {
    const std::string text = summary.Text();
    const std::string json = summary.JsonLine() + "\n";
    if (options_.folder.has_value()) {
      ReplaceFile(*options_.folder + "/summary.txt", text);
      ReplaceFile(*options_.folder + "/summary.json", json);
      if (options_.external != nullptr) {
        ReplaceFile(*options_.folder + "/failures.txt", summary.Failures());
      }
    }
    Say(text);
    if (options_.junit.has_value()) {
      ReplaceFile(*options_.junit, JunitReport(summary));
    }
    if (options_.json) {
      std::fputs(json.c_str(), stdout);
    }
    std::fflush(stdout);
  }

  // ---- Speaking

  void Say(const std::string& text) const {
    std::fputs(text.c_str(), people_);
    std::fflush(people_);
  }

  void ClearProgress() const {
    if (show_progress_) {
      absl::FPrintF(stderr, "\r\033[K");
    }
  }

  // On a terminal every now and then; else only a line every ten seconds.
  void ShowProgress() {
    const Duration elapsed = watch_.Elapsed();
    const Duration gap = show_progress_ ? Milliseconds(500) : Seconds(10);
    if (elapsed - last_progress_ < gap) {
      return;
    }
    last_progress_ = elapsed;
    const double seconds = InSeconds(record_.took);
    ClearProgress();
    absl::FPrintF(stderr, "%s%s in %.0f s (%.0f a minute), %.0f simulated seconds, %s%s",
                  options_.seeds.has_value() ? std::to_string(record_.seeds) + " of " : "",
                  Counted(options_.seeds.value_or(record_.seeds), "seed"), seconds,
                  static_cast<double>(record_.seeds) * 60 / seconds, InSeconds(record_.simulated),
                  Counted(record_.failures.size(), "failure"), show_progress_ ? "" : "\n");
    std::fflush(stderr);
  }

  const HuntOptions& options_;
  const std::string& program_;
  std::FILE* const people_;
  HuntRecord record_;
  ChangeCoverage change_;
  std::optional<SeedPicker> picker_;                       // if there are changed lines
  std::vector<std::uint64_t> to_repeat_;                   // under way when an earlier search ended
  std::map<std::uint64_t, Investigation> investigations_;  // by seed
  Stopwatch watch_;                                        // since this process began
  Duration earlier_;                                       // what earlier ones took
  Duration saved_;
  const bool show_progress_ = isatty(STDERR_FILENO) != 0;
  Duration last_progress_;
};

}  // namespace

Plan HuntedPlan(std::uint64_t seed, const HuntOptions& options) {
  if (options.plan.has_value()) {
    Plan plan = *options.plan;
    plan.seed = seed;
    return plan;
  }
  return WithParameters(DrawPlan(seed, options.budget, options.application), options.parameters);
}

void CatchInterrupts() {
  struct sigaction action = {};
  action.sa_handler = [](int signal) {
    interrupt_signal = interrupt_signal != 0 ? interrupt_signal : signal;
  };
  sigaction(SIGINT, &action, nullptr);
  sigaction(SIGTERM, &action, nullptr);
}

bool Interrupted() { return interrupt_signal != 0; }

int InterruptSignal() { return interrupt_signal; }

int Hunt(const HuntOptions& options, const std::string& program) {
  try {
    return Hunter(options, program).Run();
  } catch (const std::exception& exception) {
    absl::FPrintF(stderr, "lockstep-sim: %s\n", exception.what());
    return kExitUsage;
  }
}

}  // namespace lockstep::sim
