#include "sim/shell/live_run.h"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <memory>
#include <system_error>
#include <thread>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "server/shell/os/mailbox.h"
#include "sim/faults/faults.h"
#include "sim/hunt/hunt.h"
#include "sim/hunt/stopwatch.h"
#include "sim/shell/clock/virtual_time.h"
#include "sim/shell/command_faults.h"
#include "sim/shell/control.h"
#include "sim/shell/control_request.h"
#include "sim/shell/member_ports.h"
#include "sim/shell/settler.h"
#include "sim/shell/starvation_meter.h"
#include "sim/shell/unused_faults.h"
#include "sim/world/world.h"

namespace lockstep::sim {
namespace {

// Events are handled this early, because to sleep takes longer than a simulated round trip.
constexpr Duration kLookAhead = Microseconds(500);
constexpr Duration kSleepMax = Milliseconds(100);  // a signal does not end a sleep
constexpr Duration kRunAheadMax = Seconds(1);
constexpr Duration kRunAheadWhileSettling = Milliseconds(20);
constexpr Duration kIdleInputInterval = Seconds(1);
// A command that has got SIGINT has this long to clean up.
constexpr Duration kInterruptGrace = Seconds(5);

std::vector<std::vector<server::Address>> MemberAddresses(const Plan& plan,
                                                          const LiveOptions& options) {
  std::vector<std::vector<server::Address>> addresses;
  for (std::size_t i = 0; i < plan.clocks.size(); ++i) {
    addresses.push_back(options.addresses.empty()
                            ? std::vector{LoopbackAddress(options.first_port, i)}
                            : options.addresses);
  }
  return addresses;
}

// Returns whether the command has got SIGINT along with this process, or gets it now.
bool ShareInterrupt(const LiveOptions& options) {
  if (InterruptSignal() != SIGINT) {
    return false;
  }
  return options.forwards_interrupt
             ? kill(0, SIGINT) == 0
             : tcgetpgrp(STDIN_FILENO) == getpgrp() || tcgetpgrp(STDERR_FILENO) == getpgrp();
}

// The thread that calls Run() owns the world. The ports' threads reach it only through `tasks_`.
class LiveRun {
 public:
  LiveRun(const Plan& plan, const LiveOptions& options)
      : options_(options),
        recording_(options.addresses.empty() ? WithoutRecording(plan) : plan, options.on_recorded),
        ports_(MemberAddresses(plan, options), recording_.LastNumber(),
               {.post = [this](std::function<void()> task) { tasks_.Put(std::move(task)); },
                .handle = [this](ProgramInput input) { Handle(std::move(input)); }}) {
    recording_.SetPorts(ports_.addresses());
    if (options.addresses.empty() && !options.environment) {
      auto listener =
          server::Listener::Bind(LoopbackAddress(options.first_port, plan.clocks.size()));
      ThrowIfError(listener.status());
      control_listener_ = *std::move(listener);
      environment_ =
          VariablesOf(ports_.addresses(), control_listener_->address(), options.endpoints);
    }
    if (!options.command.empty()) {
      child_.emplace(options.command, options.environment.value_or(environment_), options.output);
      command_faults_.emplace(*child_);
    }
  }

  LiveResult Run() {
    // A restore needs a new world, in which the remaining inputs are replayed.
    do {
      result_.run = RunPlan(recording_.plan(), {.drive = [this](World& world) { Drive(world); }});
    } while (!result_.run.failure && !has_exited_);
    if (!has_exited_) {  // an oracle has ended the run, and a replay must get that far
      recording_.Add({.at = SimTime{} + result_.run.simulated, .kind = ProgramInput::Kind::kExit});
    }
    result_.recorded = recording_.plan();
    WithdrawUnused(result_.log, recorded_log_, &result_.run);
    if (starvation_ && result_.exit_code != 0) {
      result_.run.starvation = starvation_->Warning();
    }
    result_.took = lifetime_ ? lifetime_->Elapsed() : Duration();
    result_.output = child_ ? child_->output() : "";
    return std::move(result_);
  }

 private:
  const std::vector<ProgramInput>& inputs() const { return recording_.inputs(); }

  // Returns at the exit of the command, or at a restore.
  void Drive(World& world) {
    world_ = &world;
    const absl::Cleanup collect = [this] {
      CopyLog();
      recorded_log_ = world_->cluster().program().log();
      result_.requests = {world_->cluster().program().requests()};
      ports_.Detach();
      if (command_faults_) {
        command_faults_->EndAll();
      }
    };
    Replay();
    ports_.Attach(world);
    is_ahead_ = false;
    origin_ = world.now();
    pace_ = Stopwatch();
    CatchUp(kFaultEffectTime);
    if (!lifetime_.has_value()) {
      Start();
    }
    for (SimTime wake_time = PacedTime(); !has_exited_ && !restore_;) {
      const std::vector<std::function<void()>> tasks = AwaitTasks(wake_time);
      for (const std::function<void()>& task : tasks) {
        task();
      }
      if (!restore_) {
        Poll();
      }
      const bool has_woken_nobody = !CatchUp() && tasks.empty() && !stop_at_ && !has_exited_;
      wake_time = has_woken_nobody ? RunAhead() : NextWakeTime();
    }
    if (restore_.has_value()) {
      recording_.RollBack(backup_, *std::exchange(restore_, std::nullopt));
    }
  }

  std::vector<std::function<void()>> AwaitTasks(SimTime until) {
    const Duration sleep = until - PacedTime();
    std::vector<std::function<void()>> tasks;
    const Stopwatch asleep;
    tasks_.TakeAll(std::chrono::steady_clock::now() + std::chrono::nanoseconds(sleep.ns), &tasks);
    batch_time_ = PacedTime();
    if (starvation_) {
      starvation_->RecordWakeUp(asleep.Elapsed() - std::max(sleep, Duration()));
    }
    return tasks;
  }

  SimTime NextWakeTime() const {
    return std::min(world_->next_event_time(), std::max(world_->now(), PacedTime()) + kSleepMax);
  }

  // In virtual time, no input can arrive while all other threads sleep. This handles the events until then without a
  // sleep for each, up to the first that the program can notice. Returns when to continue.
  SimTime RunAhead() {
    const Duration limit = settler_.waiting() == 0 ? kRunAheadMax : kRunAheadWhileSettling;
    const SimTime until = PacedTime() + std::min(TimeUntilOthersWake().value_or(Duration()), limit);
    is_ahead_ = true;
    while (!HasChanges() && world_->next_event_time() <= until) {
      Step();
    }
    is_ahead_ = false;
    return HasChanges() ? world_->now() : NextWakeTime();
  }

  bool HasChanges() const { return !deferred_faults_.empty() || ports_.HasChanges(); }

  void Replay() {
    batch_time_ = {};
    recording_.BeginWorld();
    for (const ProgramInput& input : inputs()) {
      Feed(input);
    }
    copied_lines_ = inputs().empty() ? 0 : world_->cluster().program().log().size();
    world_->cluster().program().on_shell_fault = [this](const ShellFault& fault) { Apply(fault); };
    is_ahead_ = true;  // the faults without a trigger begin before the ports are open
    world_->RunUntil(std::max(world_->now(), kProgramStart));
    const bool restarts = !inputs().empty() && inputs().back().kind == ProgramInput::Kind::kRestart;
    while (restarts && world_->cluster().Leader() == NodeId() &&
           world_->now() < inputs().back().at + Seconds(60)) {
      world_->RunUntil(world_->now() + Milliseconds(10));
    }
  }

  void Start() {
    lifetime_.emplace();
    if (options_.measures_starvation) {
      starvation_.emplace();
    }
    if (control_listener_ != nullptr) {
      control_.emplace(std::move(control_listener_), [this](auto... request) {
        tasks_.Put([this, request...] { Control(request...); });
      });
    }
    if (child_) {
      child_->Start([this](CommandExit exit) { tasks_.Put([this, exit] { exit_ = exit; }); });
    } else if (options_.on_ready != nullptr) {
      options_.on_ready();
    } else {
      PrintVariables(environment_);
    }
  }

  SimTime PacedTime() const { return origin_ + pace_.Elapsed(); }
  Revision CommittedRevision() const { return world_->cluster().judge().reference().revision(); }

  void Handle(ProgramInput input) {
    input.at = std::max(world_->now(), batch_time_);
    if (starvation_ && input.begins_call() && result_.calls == 0) {
      starvation_.emplace();  // a slow start, such as a compilation, fails no test
    }
    result_.calls += input.begins_call() ? 1 : 0;
    Feed(recording_.Add(std::move(input)));
  }

  void Feed(const ProgramInput& input) {
    while (world_->next_event_time() <= input.at) {
      Step();
    }
    recording_.NoteRevision(CommittedRevision());
    world_->cluster().Handle(input);
  }

  void Step() {
    ports_.NoticeStops();
    world_->Step();
  }

  void Apply(const ShellFault& fault) {
    ++applied_faults_;
    if (is_ahead_) {
      deferred_faults_.push_back(fault);
    } else if (ActsOnProcess(fault.fault.kind)) {
      ApplyToProcess(fault);
    } else if (fault.fault.kind != FaultKind::kRestoreBackup) {
      ports_.Apply(fault);
    } else if (!inputs().empty()) {
      restore_ = fault.fault;
      const std::uint64_t now = CommittedRevision().value;
      backup_ = {now - std::min(now - 1, static_cast<std::uint64_t>(fault.fault.amount))};
    }
  }

  void ApplyToProcess(const ShellFault& fault) {
    if (!fault.begins) {
      return command_faults_ ? command_faults_->End(fault.number) : void();
    }
    std::vector<server::ProcessEntry> processes = ports_.ProcessesAt(fault.node, fault.connection);
    if (!command_faults_ || processes.empty()) {
      return Log(
          absl::StrCat(RowOf(fault.fault.kind).name,
                       " has no effect: no process of the command has the request's connection"));
    }
    command_faults_->Begin(fault.fault.kind, fault.number, std::move(processes));
  }

  // Advances the clock, handles the events that are due, and passes their results to the ports. Returns whether that may
  // have woken another thread.
  bool CatchUp(Duration advance = {}) {
    origin_ = origin_ + advance;
    const std::size_t faults = applied_faults_;
    for (const ShellFault& fault : std::exchange(deferred_faults_, {})) {
      Apply(fault);
    }
    for (const SimTime until = PacedTime() + kLookAhead;
         !has_exited_ && world_->next_event_time() <= until;) {
      Step();
    }
    const bool has_changes = applied_faults_ != faults || ports_.HasChanges();
    ports_.Update();
    const std::size_t waiting = settler_.waiting();
    settler_.Update(world_->cluster(), std::max(world_->now(), PacedTime()));
    CopyLog();
    return has_changes || settler_.waiting() != waiting;
  }

  void Control(const std::string& verb, const std::string& argument,
               const ControlPort::Respond& respond) {
    std::string error;
    const std::optional<ControlRequest> request =
        ParseControlRequest(recording_.plan(), verb, argument, &error);
    if (!request.has_value()) {
      return respond(error);
    }
    switch (request->verb) {
      case ControlRequest::Verb::kSettle:
        Handle({.kind = ProgramInput::Kind::kSettle});
        return settler_.Add(world_->now(), request->duration, respond);
      case ControlRequest::Verb::kAdvance:
        for (Duration left = request->duration; left.ns > 0 && !MustStop();
             left = left - Seconds(60)) {
          CatchUp(std::min(left, Seconds(60)));
        }
        CatchUp(kFaultEffectTime);
        return respond("");
      case ControlRequest::Verb::kInject:
        if (request->fault.node == kCurrentLeader && !request->fault.request &&
            world_->cluster().Leader() == NodeId()) {
          return respond("there is no leader at the moment");
        }
        Handle({.kind = ProgramInput::Kind::kInject, .fault = request->fault});
        break;
      case ControlRequest::Verb::kHeal:
        Handle({.kind = ProgramInput::Kind::kHeal});
        break;
    }
    // Advancing the clock instead would expire leases before their TTL.
    CatchUp();
    std::this_thread::sleep_for(std::chrono::nanoseconds(kFaultEffectTime.ns));
    CatchUp();
    respond("");
  }

  bool MustStop() const {
    return Interrupted() || (options_.timeout && lifetime_->Elapsed() >= *options_.timeout);
  }

  void Poll() {
    if (!options_.addresses.empty() &&
        (inputs().empty() || MustStop() || batch_time_ > inputs().back().at + kIdleInputInterval)) {
      Handle({.kind = ProgramInput::Kind::kIdle});
    }
    if (exit_.has_value() || (!child_ && MustStop())) {
      has_exited_ = true;
      recording_.StopReporting();  // a journal has no exit, so that a run can continue it
      Handle({.kind = ProgramInput::Kind::kExit, .data = exit_ ? Conclude(*exit_) : ""});
    } else if (child_ && MustStop()) {
      if (!stop_at_.has_value()) {
        stop_at_ = lifetime_->Elapsed() + (ShareInterrupt(options_) ? kInterruptGrace : Duration());
      }
      if (lifetime_->Elapsed() >= *stop_at_) {
        child_->Stop();  // the cluster keeps serving while the command cleans up
      }
    }
  }

  // Sets the exit code. Returns how the command has failed, or "".
  std::string Conclude(const CommandExit& exit) {
    if (exit.leftovers > 0) {
      Log(absl::StrCat("ended ", exit.leftovers, exit.leftovers == 1 ? " process" : " processes",
                       " that the command left running"));
    }
    if (!settler_.obstacle().empty()) {
      Log("settle was still waiting, because " + settler_.obstacle());
    }
    CommandVerdict verdict =
        VerdictOf(exit, options_.command.front(), Interrupted() ? std::nullopt : options_.timeout,
                  child_->output());
    result_.exit_code = verdict.exit_code;
    return std::move(verdict.failure);
  }

  void CopyLog() {
    for (const std::vector<std::string>& log = world_->cluster().program().log();
         copied_lines_ < log.size();) {
      Log(log[copied_lines_++]);
    }
  }
  void Log(const std::string& line) {
    result_.log.push_back(line);
    if (options_.output != CommandOutput::kCaptured) {
      absl::FPrintF(stderr, "lockstep-sim: %s\n", line);
    }
  }

  const LiveOptions& options_;
  LiveRecording recording_;
  LiveResult result_;
  World* world_ = nullptr;
  SimTime origin_;  // the world's time when `pace_` began, plus all advances
  Stopwatch pace_;
  std::optional<Stopwatch> lifetime_;  // since the ports were first open
  SimTime batch_time_;  // inputs that arrive together share a time, so that the members batch them
  std::optional<Fault> restore_;  // it has begun, and returns the cluster to `backup_`
  Revision backup_;
  std::size_t copied_lines_ = 0;
  std::vector<std::string> recorded_log_;  // of the last world
  bool is_ahead_ = false;                  // of the clock, so that faults of the shell are deferred
  std::vector<ShellFault> deferred_faults_;
  std::size_t applied_faults_ = 0;
  std::optional<Duration> stop_at_;
  std::optional<CommandExit> exit_;
  bool has_exited_ = false;
  Environment environment_;
  std::optional<StarvationMeter> starvation_;
  Settler settler_{[this](std::uint64_t connection) { return ports_.IsConnected(connection); }};

  server::Mailbox<std::function<void()>> tasks_;
  MemberPorts ports_;
  std::unique_ptr<server::Listener> control_listener_;
  std::optional<Child> child_;
  std::optional<CommandFaults> command_faults_;
  std::optional<ControlPort> control_;
};

}  // namespace

LiveResult RunLive(const Plan& plan, const LiveOptions& options) {
  LiveRun run(plan, options);
  std::signal(SIGPIPE, SIG_IGN);
  rlimit files{};
  if (getrlimit(RLIMIT_NOFILE, &files) != 0) {
    throw std::system_error(errno, std::generic_category(), "getrlimit");
  }
  const absl::Cleanup for_next_command = [&files] { setrlimit(RLIMIT_NOFILE, &files); };
  server::RaiseOpenFilesLimit(1 << 16);
  return run.Run();
}

}  // namespace lockstep::sim
