#include "sim/shell/live_run.h"

#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstring>
#include <memory>
#include <span>
#include <system_error>
#include <thread>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "core/base/parsing.h"
#include "server/shell/os/mailbox.h"
#include "sim/faults/faults.h"
#include "sim/hunt/hunt.h"
#include "sim/hunt/stopwatch.h"
#include "sim/plan/format/text.h"
#include "sim/shell/clock/virtual_time.h"
#include "sim/shell/command_faults.h"
#include "sim/shell/control.h"
#include "sim/shell/member_ports.h"
#include "sim/shell/settler.h"
#include "sim/shell/starvation_meter.h"
#include "sim/shell/test_output.h"
#include "sim/shell/unused_faults.h"
#include "sim/trace/describe.h"
#include "sim/world/world.h"

namespace lockstep::sim {
namespace {

// Events are handled this early, because to sleep takes longer than a simulated round trip.
constexpr Duration kLookAhead = Microseconds(500);
constexpr Duration kSleepMax = Milliseconds(100);  // a signal does not end a sleep
constexpr Duration kRunAheadMax = Seconds(1);
constexpr Duration kRunAheadWhileSettling = Milliseconds(20);
constexpr Duration kIdleInputInterval = Seconds(1);
constexpr Duration kAdvanceMax = Seconds(24 * 3600);
// Ctrl-C at a terminal also reaches the command, which gets this long to clean up.
constexpr Duration kInterruptGrace = Seconds(5);

server::Address LoopbackAddress(const LiveOptions& options, std::size_t index) {
  return {"127.0.0.1",
          static_cast<std::uint16_t>(options.first_port == 0 ? 0 : options.first_port + index)};
}

std::vector<std::vector<server::Address>> MemberAddresses(const Plan& plan,
                                                          const LiveOptions& options) {
  std::vector<std::vector<server::Address>> addresses;
  for (std::size_t i = 0; i < plan.clocks.size(); ++i) {
    addresses.push_back(options.addresses.empty() ? std::vector{LoopbackAddress(options, i)}
                                                  : options.addresses);
  }
  return addresses;
}

Environment VariablesOf(const std::vector<server::Address>& members, const server::Address& control,
                        EndpointForm form) {
  const auto join = [&](const char* scheme) {
    return absl::StrJoin(members, ",", [scheme](std::string* to, const server::Address& member) {
      absl::StrAppend(to, scheme, member.ToString());
    });
  };
  return {{"ETCDCTL_ENDPOINTS",
           form == EndpointForm::kNone
               ? std::nullopt
               : std::optional(join(form == EndpointForm::kUrls ? "http://" : ""))},
          {"LOCKSTEP_ENDPOINTS", join("")},
          {"LOCKSTEP_SIM_URL", "http://" + control.ToString()}};
}

Plan WithoutStaleInputs(Plan plan, const LiveOptions& options) {
  if (options.addresses.empty()) {
    plan.recording = {.fails_on_hints = plan.recording.fails_on_hints};
  }
  return plan;
}

std::uint64_t LastNumberIn(const Recording& recording) {
  std::uint64_t last = 0;
  for (const ProgramInput& input : recording.inputs) {
    last = std::max({last, input.call, input.connection});
  }
  return last;
}

SimTime CeilToMicroseconds(SimTime time) {
  return SimTime{} + Microseconds((time.ns + 999) / 1000);
}

// The thread that calls Run() owns the world.cluster(). The ports' threads reach it only through `tasks_`.
class LiveRun {
 public:
  LiveRun(const Plan& plan, const LiveOptions& options)
      : options_(options),
        result_{.recorded = WithoutStaleInputs(plan, options)},
        ports_(MemberAddresses(plan, options), LastNumberIn(result_.recorded.recording),
               {.post = [this](std::function<void()> task) { tasks_.Put(std::move(task)); },
                .handle = [this](ProgramInput input) { Handle(std::move(input)); }}) {
    if (inputs().empty()) {
      for (const server::Address& address : ports_.addresses()) {
        result_.recorded.recording.ports.push_back(address.port);
      }
    } else {
      inputs().push_back({.at = inputs().back().at, .kind = ProgramInput::Kind::kRestart});
    }
    if (options.addresses.empty() && !options.environment) {
      auto listener = server::Listener::Bind(LoopbackAddress(options, plan.clocks.size()));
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
      result_.run = RunPlan(result_.recorded, {.drive = [this](World& world) { Drive(world); }});
    } while (!result_.run.failure && !has_exited_);
    if (!has_exited_) {  // an oracle has ended the run, and a replay must get that far
      Record({.at = CeilToMicroseconds(SimTime{} + result_.run.simulated),
              .kind = ProgramInput::Kind::kExit});
    }
    WithdrawUnused([this](const std::string& fault) { return LogHasFault(result_.log, fault); },
                   &result_.run);
    if (starvation_ && result_.exit_code != 0) {
      result_.run.starvation = starvation_->Warning();
    }
    result_.took = lifetime_ ? lifetime_->Elapsed() : Duration();
    result_.output = child_ ? child_->output() : "";
    return std::move(result_);
  }

 private:
  std::vector<ProgramInput>& inputs() { return result_.recorded.recording.inputs; }

  // Returns at the exit of the command, or at a restore.
  void Drive(World& world) {
    world_ = &world;
    const absl::Cleanup collect = [this] {
      CopyLog();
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
      DropInputsFor(*std::exchange(restore_, std::nullopt));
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
    revisions_.clear();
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
    if (options_.on_recorded != nullptr) {
      options_.on_recorded(result_.recorded, 0);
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
      for (const auto& [name, value] : environment_) {
        absl::PrintF("%s", value ? absl::StrCat(name, "=", *value, "\n") : "");
      }
      std::fflush(stdout);
    }
  }

  SimTime PacedTime() const { return origin_ + pace_.Elapsed(); }
  Revision CommittedRevision() const { return world_->cluster().judge().reference().revision(); }

  void Handle(ProgramInput input) {
    input.at = CeilToMicroseconds(std::max(world_->now(), batch_time_));
    if (starvation_ && input.begins_call() && result_.calls == 0) {
      starvation_.emplace();  // a slow start, such as a compilation, fails no test
    }
    result_.calls += input.begins_call() ? 1 : 0;
    Record(input);
    Feed(input);
  }

  void Record(const ProgramInput& input) {
    inputs().push_back(input);
    if (options_.on_recorded != nullptr && !has_exited_) {
      options_.on_recorded(result_.recorded, inputs().size() - 1);
    }
  }

  void Feed(const ProgramInput& input) {
    while (world_->next_event_time() <= input.at) {
      Step();
    }
    revisions_.push_back(CommittedRevision());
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

  // Ends the recording at the moment of the backup.
  void DropInputsFor(const Fault& restore) {
    std::size_t first = inputs().size() - 1;
    while (first > 0 && revisions_[first] > backup_ &&
           inputs()[first - 1].kind != ProgramInput::Kind::kRestore) {
      --first;
    }
    const SimTime at = inputs()[first].at;
    // The faults of that moment must not return after a later heal or settle.
    const auto dropped = std::remove_if(inputs().begin() + static_cast<std::ptrdiff_t>(first),
                                        inputs().end(), [](const ProgramInput& input) {
                                          return input.kind != ProgramInput::Kind::kHeal &&
                                                 input.kind != ProgramInput::Kind::kSettle;
                                        });
    inputs().erase(dropped, inputs().end());
    for (ProgramInput& kept : std::span(inputs()).subspan(first)) {
      kept.at = at;
    }
    inputs().push_back({.at = at, .kind = ProgramInput::Kind::kRestore, .fault = restore});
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
    if (verb == "heal") {
      Handle({.kind = ProgramInput::Kind::kHeal});
    } else if (verb == "inject") {
      if (const std::optional<Fault> fault = ParseFault(result_.recorded, argument, &error)) {
        if (fault->node == kCurrentLeader && !fault->request &&
            world_->cluster().Leader() == NodeId()) {
          return respond("there is no leader at the moment");
        }
        Handle({.kind = ProgramInput::Kind::kInject, .fault = *fault});
      }
    } else if (std::optional<Duration> left = verb == "settle" && argument.empty()
                                                  ? kDefaultSettleLimit
                                                  : ParseDuration(argument, Seconds(1));
               left && left->ns > 0 && *left <= kAdvanceMax) {
      if (verb == "settle") {
        Handle({.kind = ProgramInput::Kind::kSettle});
        return settler_.Add(world_->now(), *left, respond);
      }
      for (; left->ns > 0 && !MustStop(); left = *left - Seconds(60)) {
        CatchUp(std::min(*left, Seconds(60)));
      }
    } else {
      error = "expected a duration such as 61s, of at most 24h, not '" + argument + "'";
    }
    if (verb == "advance") {
      CatchUp(kFaultEffectTime);
    } else {  // advancing the clock instead would expire leases before their TTL
      CatchUp();
      std::this_thread::sleep_for(std::chrono::nanoseconds(kFaultEffectTime.ns));
      CatchUp();
    }
    respond(error);
  }

  bool MustStop() const {
    return Interrupted() || (options_.timeout && lifetime_->Elapsed() >= *options_.timeout);
  }

  void Poll() {
    if (!options_.addresses.empty() &&
        (inputs().empty() || MustStop() || batch_time_ > inputs().back().at + kIdleInputInterval)) {
      Handle({.kind = ProgramInput::Kind::kIdle});
    }
    const std::optional<CommandExit>& exit = exit_;
    if (exit.has_value() || (!child_ && MustStop())) {
      has_exited_ = true;
      Handle({.kind = ProgramInput::Kind::kExit,
              .data = exit ? WithOutput(Conclude(*exit), child_->output(),
                                        WIFEXITED(exit->status) && !exit->was_stopped)
                           : ""});
    } else if (child_ && MustStop()) {
      const bool has_grace = Interrupted() && (tcgetpgrp(STDIN_FILENO) == getpgrp() ||
                                               tcgetpgrp(STDERR_FILENO) == getpgrp());
      stop_at_ =
          stop_at_.value_or(lifetime_->Elapsed() + (has_grace ? kInterruptGrace : Duration()));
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
    if (exit.exec_error != 0) {
      result_.exit_code = exit.exec_error == ENOENT ? 127 : 126;
      return absl::StrCat("cannot run ", Printable(options_.command.front()), ": ",
                          std::strerror(exit.exec_error));
    }
    if (exit.was_stopped && !Interrupted()) {
      result_.exit_code = kExitTimedOut;
      return absl::StrFormat("%s after %g s", kTimedOut, InSeconds(*options_.timeout));
    }
    // No process of the command is the parent of one that has been restarted, so none can notice its failure.
    const bool restarted_failed = exit.status == 0 && exit.restarted_status != 0;
    const int status = restarted_failed ? exit.restarted_status : exit.status;
    const char* const who =
        restarted_failed ? "a process that kill-client had restarted" : "the command";
    if (WIFSIGNALED(status)) {
      result_.exit_code = 128 + WTERMSIG(status);
      return absl::StrCat(who, " was ended by a signal: ", strsignal(WTERMSIG(status)));
    }
    result_.exit_code = WEXITSTATUS(status);
    return result_.exit_code == 0 ? "" : absl::StrCat(who, " exited with code ", result_.exit_code);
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
  LiveResult result_;
  World* world_ = nullptr;
  SimTime origin_;  // the world's time when `pace_` began, plus all advances
  Stopwatch pace_;
  std::optional<Stopwatch> lifetime_;  // since the ports were first open
  SimTime batch_time_;  // inputs that arrive together share a time, so that the members batch them
  std::vector<Revision> revisions_;  // the committed one at each input
  std::optional<Fault> restore_;     // it has begun, and returns the cluster to `backup_`
  Revision backup_;
  std::size_t copied_lines_ = 0;
  bool is_ahead_ = false;  // of the clock, so that faults of the shell are deferred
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
