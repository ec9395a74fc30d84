#include "sim/shell/command_runner.h"

#include <algorithm>
#include <exception>
#include <stdexcept>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "sim/hunt/starved_runs.h"
#include "sim/hunt/worker_pool.h"
#include "sim/shell/os/private_network.h"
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

LiveResult ReadResult(const WorkerPool::Outcome& outcome) {
  return outcome.fate == WorkerPool::Fate::kAnswered ? ReadLiveResult(outcome.answer)
                                                     : LiveResult{.run = ResultOfCommand(outcome)};
}

}  // namespace

CommandRunner::CommandRunner(const ServeCommand& command, HuntOptions* hunt)
    : command_(command),
      hunt_(*hunt),
      healthy_(WithoutFaults(GivenPlan(command))),
      timeout_(command.timeout.value_or(command.clock == ClockKind::kReal ? kFirstRunTimeout
                                                                          : kVirtualTimeout)),
      plan_options_(PlanOptionsOf(command)) {
  if (command.uses_stand_in) {
    stand_in_.emplace();
  }
  if (command.clock != ClockKind::kExact &&  // which always has a private network
      (command.first_port != 0 || command.uses_stand_in) && (hunt->jobs > 1 || hunt->adapts_jobs)) {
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

LiveResult CommandRunner::Run(const Plan& plan, ClockedRun clocked) const {
  try {
    if (uses_private_networks_ && !has_private_network_) {
      EnterPrivateNetwork();
      has_private_network_ = true;
    }
    clocked.timeout = timeout_;
    clocked.captures = true;
    clocked.stand_in = stand_in_ ? &*stand_in_ : nullptr;
    LiveResult result = RunOnClock(plan, clocked);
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

LiveResult CommandRunner::RunInWorker(const Faults& faults, std::uint64_t schedule,
                                      const std::string& directory) const {
  Plan plan = healthy_;
  plan.faults = faults;
  return Run(plan, {.command = command_, .schedule = schedule, .crash_directory = directory});
}

std::string CommandRunner::RunHealthyInWorker() const {
  Plan plan = healthy_;
  plan.recording.fails_on_hints = false;
  for (int repeats = 0;; ++repeats) {
    const LiveResult result = Run(plan, {.command = command_, .profiles = true});
    if (repeats == kStarvedRepeatsMax || result.run.starvation.empty()) {
      return WriteLiveResult(result);
    }
    absl::FPrintF(stderr,
                  "warning: the run without faults will be repeated, but may be flaky (%s): %s\n",
                  CauseOf(result.run.failure.value()), result.run.starvation);
  }
}

std::string CommandRunner::ObjectionTo(const LiveResult& healthy) const {
  if (const std::optional<Failure>& failure = healthy.run.failure) {
    return failure->property == kCrash || failure->property == kHang
               ? failure->text
               : absl::StrCat(
                     "even without faults, ", failure->text,
                     command_.clock == ClockKind::kExact
                         ? "\nto repeat that, use serve --clock exact --schedule 0; it has "
                           "its own network and /tmp"
                     : uses_private_networks_
                         ? "\nparallel runs have no network but their own loopback; "
                           "--jobs 1 keeps this machine's"
                         : "");
  }
  if (healthy.calls == 0) {
    return absl::StrCat("the command made no call: it must ",
                        stand_in_ ? "start the etcd in its PATH or in TEST_ASSET_ETCD"
                                  : "use the endpoints in ETCDCTL_ENDPOINTS",
                        ", and use no cached result (go test -count=1)");
  }
  return healthy.run.notices.unused.empty() ? "" : DescribeUnused(healthy.run);
}

ProgramProfile CommandRunner::RunHealthy() {
  WorkerPool pool(1, hunt_.seed_time_max + timeout() * (1 + kStarvedRepeatsMax),
                  [this](std::string_view) { return RunHealthyInWorker(); });
  pool.Order(0, "");
  std::vector<WorkerPool::Outcome> outcomes;
  while (outcomes.empty() && !Interrupted()) {
    outcomes = pool.Wait(kWaitInterval);
  }
  if (Interrupted()) {
    return {};
  }
  const LiveResult healthy = ReadResult(outcomes.front());
  if (const std::string objection = ObjectionTo(healthy); !objection.empty()) {
    throw std::runtime_error(objection);
  }
  const ProgramProfile& profile = healthy.profile;
  // After a fault, `settle` may wait for a lease to expire.
  const bool settles = std::ranges::count(healthy.recorded.recording.inputs,
                                          ProgramInput::Kind::kSettle, &ProgramInput::kind) != 0;
  const Duration margin =
      healthy.took * 10 + plan_options_.outage_max +
      (settles ? std::min(profile.longest_wait, kDefaultSettleLimit) : Duration());
  timeout_ = command_.timeout.value_or(Seconds(60 + margin.ns / Seconds(1).ns));
  CheckGivenFaults();
  return profile;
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
    RunAll({given}, /*schedule=*/0, done, [] { return !Interrupted(); });
  }
}

void CommandRunner::RunAll(const std::vector<Faults>& sets, std::uint64_t schedule,
                           const std::function<bool(std::size_t, LiveResult)>& done,
                           const std::function<bool()>& may_continue) const {
  const auto work = [&](std::string_view index) {
    LiveResult result = RunInWorker(sets.at(std::stoull(std::string(index))), schedule);
    if (!result.run.failure.has_value()) {
      result.recorded = {};
    }
    return WriteLiveResult(result);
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
