#include "sim/shell/live_run.h"

#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstring>
#include <future>
#include <map>
#include <memory>
#include <system_error>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "core/base/parsing.h"
#include "server/node/native/cluster_service.h"
#include "server/shell/os/mailbox.h"
#include "sim/hunt/hunt.h"
#include "sim/hunt/stopwatch.h"
#include "sim/machine/node_services.h"
#include "sim/machine/rpc_port.h"
#include "sim/plan/format/text.h"
#include "sim/shell/child.h"
#include "sim/shell/control.h"
#include "sim/shell/front.h"
#include "sim/trace/describe.h"
#include "sim/world/world.h"

namespace lockstep::sim {
namespace {

// Events are handled this early, because to sleep takes longer than a simulated round trip.
constexpr Duration kLookAhead = Microseconds(500);
constexpr Duration kPollInterval = Milliseconds(10);
constexpr Duration kAdvanceMax = Seconds(24 * 3600);
// Ctrl-C at a terminal also reaches the command, which gets this long to clean up.
constexpr Duration kInterruptGrace = Seconds(5);

std::unique_ptr<server::Listener> BindLoopback(std::uint64_t port) {
  auto listener = server::Listener::Bind({"127.0.0.1", static_cast<std::uint16_t>(port)});
  ThrowIfError(listener.status());
  return *std::move(listener);
}

SimTime CeilToMicroseconds(SimTime time) {
  return SimTime{} + Microseconds((time.ns + 999) / 1000);
}

// Returns `text` and, unless it is empty, the end of the command's output.
std::string WithOutput(std::string text, const std::string& output) {
  constexpr std::ptrdiff_t kOutputLinesShown = 12;
  const std::vector<std::string> lines = absl::StrSplit(output, '\n', absl::SkipWhitespace());
  for (auto line = lines.end() - std::min(std::ssize(lines), kOutputLinesShown);
       !text.empty() && line != lines.end(); ++line) {
    absl::StrAppend(&text, "\n| ",
                    Printable(absl::StrReplaceAll(line->substr(0, 300), {{"\t", "    "}})));
  }
  return text;
}

// The thread that calls Run() owns the world. The ports' threads reach it only through `tasks_`.
class LiveRun {
 public:
  LiveRun(const Plan& plan, const LiveOptions& options)
      : options_(options), members_(plan.clocks.size()) {
    result_.recorded = plan;
    Recording& recording =
        result_.recorded.recording = {.fails_on_hints = plan.recording.fails_on_hints};
    const auto bind_next = [&] {
      return BindLoopback(options.first_port == 0 ? 0
                                                  : options.first_port + recording.ports.size());
    };
    std::string endpoints;
    for (Member& member : members_) {
      member.listener = bind_next();
      recording.ports.push_back(member.listener->address().port);
      absl::StrAppend(&endpoints, endpoints.empty() ? "" : ",",
                      member.listener->address().ToString());
    }
    control_listener_ = bind_next();
    environment_ = {{"ETCDCTL_ENDPOINTS", endpoints},
                    {"LOCKSTEP_ENDPOINTS", endpoints},
                    {"LOCKSTEP_SIM_URL", "http://" + control_listener_->address().ToString()}};
    if (!options.command.empty()) {
      child_.emplace(options.command, environment_, options.captures);
    }
  }

  LiveResult Run() {
    result_.run = RunPlan(result_.recorded, {.drive = [this](World& world) { Drive(world); }});
    if (!has_exited_) {  // an oracle has ended the run, and a replay must get that far
      result_.recorded.recording.inputs.push_back(
          {.at = CeilToMicroseconds(SimTime{} + result_.run.simulated),
           .kind = ProgramInput::Kind::kExit});
    }
    result_.output = child_ ? child_->output() : "";
    return std::move(result_);
  }

 private:
  struct Member {
    std::unique_ptr<server::Listener>
        listener;  // keeps the port, and refuses connections, while the member is down
    std::unique_ptr<Front> front;
    std::uint32_t restart_count = 0;  // identifies the process behind `front`
    std::vector<ProgramOutput> outputs;
  };

  void Drive(World& world) {
    world_ = &world;
    const absl::Cleanup collect = [this] {
      CopyLog();
      result_.faults = world_->program().begun_faults();
    };
    world.program().on_output = [this](ProgramOutput output) {
      members_[output.node.value - 1].outputs.push_back(std::move(output));
    };
    world.RunUntil(kProgramStart);
    clock_ = Stopwatch();
    CatchUp(kFaultEffectTime);
    const ControlPort control(std::move(control_listener_), [this](auto... request) {
      tasks_.Put([this, request...] { Control(request...); });
    });
    if (child_) {
      child_->Start();
    } else {
      for (const auto& [name, value] : environment_) {
        absl::PrintF("%s=%s\n", name, value);
      }
      std::fflush(stdout);
    }
    for (Duration next_poll; !has_exited_; CatchUp()) {
      const Duration sleep = std::min(kPollInterval, world.next_event_time() - PacedTime());
      std::vector<std::function<void()>> tasks;
      tasks_.TakeAll(std::chrono::steady_clock::now() + std::chrono::nanoseconds(sleep.ns), &tasks);
      batch_time_ = PacedTime();
      for (const std::function<void()>& task : tasks) {
        task();
      }
      if (clock_.Elapsed() >= next_poll) {
        next_poll = clock_.Elapsed() + kPollInterval;
        Poll();
      }
    }
  }

  SimTime PacedTime() const { return kProgramStart + advanced_ + clock_.Elapsed(); }

  void Handle(ProgramInput input) {
    input.at = CeilToMicroseconds(std::max(world_->now(), batch_time_));
    result_.calls += input.begins_call() ? 1 : 0;
    if (options_.records) {
      result_.recorded.recording.inputs.push_back(input);
    }
    world_->Handle(input);
  }

  // Advances the clock, handles the events that are due, and passes their results to the ports.
  void CatchUp(Duration advance = {}) {
    advanced_ = advanced_ + advance;
    for (const SimTime until = PacedTime() + kLookAhead;
         !has_exited_ && world_->next_event_time() <= until;) {
      world_->Step();
    }
    for (NodeId id{1}; id.value <= members_.size(); id = id.Next()) {
      UpdateFront(id, members_[id.value - 1]);
    }
    CopyLog();
  }

  void UpdateFront(NodeId id, Member& member) {
    const RpcPort* const port = world_->calls().PortAt(ClientAddressOf(id));
    const std::uint32_t restart_count = world_->node(id).restart_count();
    if (member.front != nullptr && restart_count != member.restart_count) {
      member.front->ReleasePort();
      member.listener = BindLoopback(result_.recorded.recording.ports[id.value - 1]);
      member.front.reset();
    }
    if (member.front == nullptr && port != nullptr) {
      member.restart_count = restart_count;
      const auto submit = [this](ProgramInput input) {
        tasks_.Put([this, input = std::move(input)]() mutable { Handle(std::move(input)); });
      };
      member.front =
          std::make_unique<Front>(std::move(member.listener), port->methods(),
                                  Front::Options{id, [this] { return ++last_call_; }, submit,
                                                 [this, id] { return Sample(id); }});
      world_->node(id).machine().services().ExportTo(&member.front->metrics());
    }
    if (member.front != nullptr && !member.outputs.empty()) {
      member.front->Send(std::move(member.outputs));
    }
    member.outputs.clear();
  }

  // Runs on a port's thread. It only reads the world, so it is no input.
  server::NodeSample Sample(NodeId id) {
    const auto promise = std::make_shared<std::promise<server::NodeSample>>();
    std::future<server::NodeSample> sample = promise->get_future();
    tasks_.Put([this, id, promise] {
      if (const SimNode& node = world_->node(id); node.running() && !node.paused()) {
        const server::ServiceContext& context = node.services().context();
        const Status status = node.replica().GetStatus(node.LocalTime());
        promise->set_value({.status = status,
                            .described = server::DescribeNode(context, status),
                            .links = context.links(),
                            .log_db_bytes = context.log_db_bytes(),
                            .state_db_bytes = context.state_db_bytes()});
      }
    });
    return sample.wait_for(std::chrono::seconds(1)) == std::future_status::ready
               ? sample.get()
               : server::NodeSample();
  }

  void Control(const std::string& verb, const std::string& argument,
               const ControlPort::Respond& respond) {
    std::string error;
    if (verb == "heal") {
      Handle({.kind = ProgramInput::Kind::kHeal});
    } else if (verb == "inject") {
      if (const std::optional<Fault> fault = ParseFault(result_.recorded, argument, &error)) {
        if (fault->node == kCurrentLeader && !fault->request && world_->Leader() == NodeId()) {
          return respond("there is no leader at the moment");
        }
        Handle({.kind = ProgramInput::Kind::kInject, .fault = *fault});
      }
    } else if (std::optional<Duration> left = ParseDuration(argument, Seconds(1));
               left && left->ns > 0 && *left <= kAdvanceMax) {
      for (; left->ns > 0 && !MustStop(); left = *left - Seconds(60)) {
        CatchUp(std::min(*left, Seconds(60)));
      }
    } else {
      error = "expected a duration such as 61s, of at most 24h, not '" + argument + "'";
    }
    CatchUp(kFaultEffectTime);
    respond(error);
  }

  bool MustStop() const {
    return Interrupted() || (options_.timeout && clock_.Elapsed() >= *options_.timeout);
  }

  void Poll() {
    for (const Member& member : members_) {
      if (member.front != nullptr) {
        member.front->PollCancellations();
      }
    }
    const std::optional<Child::Exit> exit = child_ ? child_->Poll() : std::nullopt;
    if (exit.has_value() || (!child_ && MustStop())) {
      has_exited_ = true;
      Handle({.kind = ProgramInput::Kind::kExit,
              .data = exit ? WithOutput(Conclude(*exit), child_->output()) : ""});
    } else if (child_ && MustStop()) {
      const bool has_grace = Interrupted() && tcgetpgrp(STDIN_FILENO) == getpgrp();
      stop_at_ = stop_at_.value_or(clock_.Elapsed() + (has_grace ? kInterruptGrace : Duration()));
      if (clock_.Elapsed() >= *stop_at_) {
        child_->Stop();  // the cluster keeps serving while the command cleans up
      }
    }
  }

  // Sets the exit code. Returns how the command has failed, or "".
  std::string Conclude(const Child::Exit& exit) {
    if (exit.leftovers > 0) {
      Log(absl::StrCat("ended ", exit.leftovers, exit.leftovers == 1 ? " process" : " processes",
                       " that the command left running"));
    }
    if (exit.exec_error != 0) {
      result_.exit_code = exit.exec_error == ENOENT ? 127 : 126;
      return absl::StrCat("cannot run ", Printable(options_.command.front()), ": ",
                          std::strerror(exit.exec_error));
    }
    if (exit.was_stopped && !Interrupted()) {
      result_.exit_code = kExitTimedOut;
      return absl::StrFormat("the command timed out after %g s", InSeconds(*options_.timeout));
    }
    if (WIFSIGNALED(exit.status)) {
      result_.exit_code = 128 + WTERMSIG(exit.status);
      return absl::StrCat("the command was ended by a signal: ", strsignal(WTERMSIG(exit.status)));
    }
    result_.exit_code = WEXITSTATUS(exit.status);
    return result_.exit_code == 0
               ? ""
               : absl::StrCat("the command exited with code ", result_.exit_code);
  }

  void CopyLog() {
    for (const std::vector<std::string>& log = world_->program().log();
         copied_lines_ < log.size();) {
      Log(log[copied_lines_++]);
    }
  }
  void Log(const std::string& line) {
    result_.log.push_back(line);
    if (!options_.captures) {
      absl::FPrintF(stderr, "lockstep-sim: %s\n", line);
    }
  }

  const LiveOptions& options_;
  LiveResult result_;
  World* world_ = nullptr;
  Stopwatch clock_;
  Duration advanced_;
  SimTime batch_time_;  // inputs that arrive together share a time, so that the members batch them
  std::size_t copied_lines_ = 0;
  std::optional<Duration> stop_at_;
  bool has_exited_ = false;
  std::map<std::string, std::string> environment_;

  std::atomic<std::uint64_t> last_call_ = 0;
  server::Mailbox<std::function<void()>> tasks_;
  std::vector<Member> members_;
  std::unique_ptr<server::Listener> control_listener_;
  std::optional<Child> child_;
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
