#include "sim/shell/command_runner.h"

#include <exception>
#include <stdexcept>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "sim/hunt/stopwatch.h"
#include "sim/hunt/worker_pool.h"
#include "sim/plan/format/text.h"
#include "sim/plan/format/words.h"
#include "sim/shell/private_network.h"
#include "sim/shell/serve.h"

namespace lockstep::sim {
namespace {

constexpr Duration kFirstRunTimeout = Seconds(600);
constexpr Duration kWaitInterval = Milliseconds(200);

Plan WithoutFaults(Plan plan) {
  plan.faults.clear();
  return plan;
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
    return {.run = ResultOf(outcome)};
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

LiveResult CommandRunner::Run(const Plan& plan) const {
  try {
    if (uses_private_networks_ && !has_private_network_) {
      EnterPrivateNetwork();
      has_private_network_ = true;
    }
    LiveOptions live = LiveOptionsOf(command_);
    live.timeout = timeout_;
    live.captures = true;
    return stand_in_ ? stand_in_->Run(plan, live) : RunLive(plan, live);
  } catch (const std::exception& exception) {
    return {.run = {.failure = Failure{kCrash, exception.what()}}};
  }
}

LiveResult CommandRunner::RunInWorker(const Faults& faults) const {
  Plan plan = healthy_;
  plan.faults = faults;
  return Run(plan);
}

ProgramProfile CommandRunner::RunHealthy() {
  const Stopwatch watch;
  // The answer is a profile, or a message that begins with a letter.
  WorkerPool pool(1, hunt_.seed_time_max + timeout(), [this](std::string_view) -> std::string {
    Plan plan = healthy_;
    plan.recording.fails_on_hints = false;
    const LiveResult result = Run(plan);
    if (result.run.failure.has_value()) {
      return absl::StrCat("even without faults, ", result.run.failure->text,
                          uses_private_networks_ ? "\nparallel runs have no network but their own "
                                                   "loopback; --jobs 1 keeps this machine's"
                                                 : "");
    }
    if (result.calls == 0) {
      return absl::StrCat("the command made no call: it must ",
                          stand_in_ ? "start the etcd in its PATH or in TEST_ASSET_ETCD"
                                    : "use the endpoints in ETCDCTL_ENDPOINTS",
                          ", and use no cached result (go test -count=1)");
    }
    return WriteProfile(ProfileOf(result.requests, command_.prefix));
  });
  pool.Order(0, "");
  std::vector<WorkerPool::Outcome> outcomes;
  while (outcomes.empty() && !Interrupted()) {
    outcomes = pool.Wait(kWaitInterval);
  }
  if (Interrupted()) {
    return {};
  }
  if (const WorkerPool::Outcome& outcome = outcomes.front(); !outcome.answer.starts_with('{')) {
    throw std::runtime_error(outcome.answer.empty() ? ResultOf(outcome).failure.value().text
                                                    : outcome.answer);
  }
  timeout_ = command_.timeout.value_or(
      Seconds(60 + (watch.Elapsed() * 10 + plan_options().outage_max).ns / Seconds(1).ns));
  return ReadProfile(outcomes.front().answer);
}

void CommandRunner::RunAll(const std::vector<Faults>& sets,
                           const std::function<bool(std::size_t, LiveResult)>& done,
                           const std::function<bool()>& may_continue) const {
  const auto work = [&](std::string_view index) {
    return WriteResult(RunInWorker(sets.at(std::stoull(std::string(index)))));
  };
  WorkerPool pool(hunt_.jobs, hunt_.seed_time_max, work, hunt_.adapts_jobs);
  for (std::size_t next = 0; (next < sets.size() || pool.Busy()) && may_continue();) {
    for (; next < sets.size() && pool.HasIdle(); ++next) {
      pool.Order(next, std::to_string(next));
    }
    for (const WorkerPool::Outcome& outcome : pool.Wait(kWaitInterval)) {
      // Ctrl-C also reaches the command, which then fails.
      if (Interrupted() || !done(outcome.id, ReadResult(outcome))) {
        return;
      }
    }
  }
}

}  // namespace lockstep::sim
