#include "sim/shell/command_runner.h"

#include <algorithm>
#include <exception>
#include <filesystem>
#include <stdexcept>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "sim/hunt/starved_runs.h"
#include "sim/hunt/stopwatch.h"
#include "sim/hunt/worker_pool.h"
#include "sim/plan/format/text.h"
#include "sim/plan/format/words.h"
#include "sim/shell/crash_trace.h"
#include "sim/shell/journal.h"
#include "sim/shell/private_network.h"
#include "sim/shell/serve.h"
#include "sim/shell/settler.h"

namespace lockstep::sim {
namespace {

constexpr Duration kFirstRunTimeout = Seconds(600);
constexpr Duration kWaitInterval = Milliseconds(200);

Plan WithoutFaults(Plan plan) {
  plan.faults.clear();
  return plan;
}

std::string DescribeUnused(const RunResult& run) {
  return "even without generated faults, " +
         absl::StrJoin(FaultNotices{{}, run.notices.unused}.Warnings(), "; ");
}

// A worker's message is a line for each field, escaped as in C.
std::string WriteResult(const LiveResult& result) {
  const bool has_failed = result.run.failure.has_value() && result.recorded.settings.serves_program;
  return absl::StrCat(absl::CEscape(WriteReport(result.run)), "\n", result.exit_code, "\n",
                      has_failed ? absl::CEscape(result.output) : "", "\n",
                      has_failed ? absl::CEscape(WritePlan(result.recorded)) : "");
}

LiveResult ReadResult(const WorkerPool::Outcome& outcome) {
  if (outcome.fate != WorkerPool::Fate::kAnswered) {
    return {.run = ResultOfCommand(outcome)};
  }
  const std::vector<std::string> fields = absl::StrSplit(outcome.answer, '\n');
  LiveResult result{.run = ReadReport(ReadBytes(fields.at(0))),
                    .exit_code = ReadNumber<int>(fields.at(1)),
                    .output = ReadBytes(fields.at(2))};
  std::string error;
  result.recorded =
      fields.at(3).empty() ? Plan() : ReadPlan(ReadBytes(fields.at(3)), &error).value();
  return result;
}

}  // namespace

CommandRunner::CommandRunner(const ServeCommand& command, HuntOptions* hunt)
    : command_(command),
      hunt_(*hunt),
      healthy_(WithoutFaults(GivenPlan(command))),
      timeout_(command.timeout.value_or(kFirstRunTimeout)) {
  if (command.uses_stand_in) {
    stand_in_.emplace();
  }
  if ((command.first_port != 0 || command.uses_stand_in) && (hunt->jobs > 1 || hunt->adapts_jobs)) {
    uses_private_networks_ = CanEnterPrivateNetwork();
    if (!uses_private_networks_) {
      absl::FPrintF(stderr,
                    "lockstep-sim: this system allows no network namespace, so only one run at a "
                    "time can have the ports\n");
      hunt->jobs = 1;
      hunt->adapts_jobs = false;
    }
  }
}

ProgramPlanOptions CommandRunner::plan_options() const { return PlanOptionsOf(command_); }

LiveResult CommandRunner::Run(const Plan& plan, const std::string& directory) const {
  try {
    if (uses_private_networks_ && !has_private_network_) {
      EnterPrivateNetwork();
      has_private_network_ = true;
    }
    LiveOptions live = LiveOptionsOf(command_);
    live.timeout = timeout_;
    live.captures = true;
    if (!directory.empty()) {
      std::filesystem::create_directories(directory);
      live.on_recorded = JournalWriter(directory + "/plan.txt");
    }
    TraceCrashes(directory.empty() ? "" : directory + "/stack.txt");
    LiveResult result = stand_in_ ? stand_in_->Run(plan, live) : RunLive(plan, live);
    if (RunResult& run = result.run; !run.failure || run.failure->property != kProgramFailed) {
      run.starvation.clear();  // it excuses no bug of Lockstep
    } else if (!run.starvation.empty()) {
      run.failure->text += "\nwarning: " + run.starvation;
    }
    return result;
  } catch (const std::exception& exception) {
    return {.run = {.failure = Failure{kCrash, exception.what()}}};
  }
}

LiveResult CommandRunner::RunInWorker(const Faults& faults, const std::string& directory) const {
  Plan plan = healthy_;
  plan.faults = faults;
  return Run(plan, directory);
}

ProgramProfile CommandRunner::RunHealthy() {
  // The answer is a message that begins with a letter, or the timeout in seconds and a profile.
  WorkerPool pool(
      1, hunt_.seed_time_max + timeout() * (1 + kStarvedRepeatsMax),
      [this](std::string_view) -> std::string {
        Plan plan = healthy_;
        plan.recording.fails_on_hints = false;
        Stopwatch watch;
        LiveResult result = Run(plan);
        for (int i = 0; i < kStarvedRepeatsMax && !result.run.starvation.empty(); ++i) {
          absl::FPrintF(stderr, "the run without faults will be repeated: %s\n",
                        result.run.starvation);
          watch = Stopwatch();
          result = Run(plan);
        }
        if (result.run.failure.has_value()) {
          return absl::StrCat("even without faults, ", result.run.failure->text,
                              uses_private_networks_
                                  ? "\nparallel runs have no network but their own "
                                    "loopback; --jobs 1 keeps this machine's"
                                  : "");
        }
        if (result.calls == 0) {
          return absl::StrCat("the command made no call: it must ",
                              stand_in_ ? "start the etcd in its PATH or in TEST_ASSET_ETCD"
                                        : "use the endpoints in ETCDCTL_ENDPOINTS",
                              ", and use no cached result (go test -count=1)");
        }
        if (!result.run.notices.unused.empty()) {
          return DescribeUnused(result.run);
        }
        const ProgramProfile profile = ProfileOf(result.requests, command_.prefix);
        // After a fault, `settle` may wait for a lease to expire.
        const bool settles =
            std::ranges::count(result.recorded.recording.inputs, ProgramInput::Kind::kSettle,
                               &ProgramInput::kind) != 0;
        const Duration margin =
            watch.Elapsed() * 10 + plan_options().outage_max +
            (settles ? std::min(profile.longest_wait, kDefaultSettleLimit) : Duration());
        return absl::StrCat(60 + margin.ns / Seconds(1).ns, "\n", WriteProfile(profile));
      });
  pool.Order(0, "");
  std::vector<WorkerPool::Outcome> outcomes;
  while (outcomes.empty() && !Interrupted()) {
    outcomes = pool.Wait(kWaitInterval);
  }
  if (Interrupted()) {
    return {};
  }
  const std::string& answer = outcomes.front().answer;
  if (answer.empty() || !absl::ascii_isdigit(static_cast<unsigned char>(answer.front()))) {
    throw std::runtime_error(answer.empty() ? ResultOfCommand(outcomes.front()).failure.value().text
                                            : answer);
  }
  timeout_ = command_.timeout.value_or(Seconds(std::stoll(answer)));
  CheckGivenFaults();
  return ReadProfile(answer.substr(answer.find('\n') + 1));
}

// In a seed, a generated fault may divert the program from the request of a given one. So may a failure.
void CommandRunner::CheckGivenFaults() const {
  const Faults given = GivenPlan(command_).faults;
  const auto done = [](std::size_t, const LiveResult& result) {
    if (!result.run.failure && !result.run.notices.unused.empty()) {
      throw std::runtime_error(DescribeUnused(result.run));
    }
    return true;
  };
  if (!given.empty()) {
    RunAll({given}, done, [] { return !Interrupted(); });
  }
}

void CommandRunner::RunAll(const std::vector<Faults>& sets,
                           const std::function<bool(std::size_t, LiveResult)>& done,
                           const std::function<bool()>& may_continue) const {
  const auto work = [&](std::string_view index) {
    return WriteResult(RunInWorker(sets.at(std::stoull(std::string(index)))));
  };
  WorkerPool pool(hunt_.jobs, hunt_.seed_time_max + timeout(), work, hunt_.adapts_jobs);
  StarvedRuns starved;
  std::size_t next = 0;
  const auto has_more = [&] { return next < sets.size() || starved.has_waiting(); };
  while ((has_more() || pool.Busy()) && may_continue()) {
    while (has_more() && starved.HasRoomIn(pool)) {
      const std::optional<std::uint64_t> again = starved.TakeNext();
      const std::uint64_t index = again.has_value() ? *again : next++;
      pool.Order(index, std::to_string(index));
    }
    for (const WorkerPool::Outcome& outcome : pool.Wait(kWaitInterval)) {
      // Ctrl-C also reaches the command, which then fails.
      if (LiveResult result = ReadResult(outcome);
          Interrupted() ||
          (!starved.Defer(outcome.id, result.run, pool) && !done(outcome.id, std::move(result)))) {
        return;
      }
    }
  }
}

}  // namespace lockstep::sim
