#include <google/protobuf/stubs/logging.h>
#include <malloc.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <iostream>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/base/parsing.h"
#include "sim/cli/commands.h"
#include "sim/disk/vfs.h"
#include "sim/history/check_command.h"
#include "sim/hunt/hunt.h"
#include "sim/hunt/subject.h"
#include "sim/hunt/version.h"
#include "sim/hunt/worker_pool.h"
#include "sim/plan/format/text.h"
#include "sim/simulator.h"
#include "sim/trace/describe.h"
#include "storage/file/standard_files.h"

namespace lockstep::sim {
namespace {

constexpr char kFooter[] =
    "Exit codes:\n"
    "  0    clean\n"
    "  1    a guarantee was violated\n"
    "  2    invalid arguments or input\n"
    "  3    a history was too hard to check\n"
    "  130  interrupted\n"
    "docs/simulator/usage.md explains the output.";

// Parses "90", "90s", "10m" or "1h30m". Returns nullopt if `text` is empty. Error messages begin with `prefix`.
std::optional<Duration> ParseTime(const std::string& text, const std::string& prefix = "") {
  const std::optional<Duration> time = ParseDuration(text, Seconds(1));
  if (!text.empty() && (!time || time->ns <= 0)) {
    throw UsageError(prefix + "expected a duration such as 90s, 10m or 2h, not '" + text + "'");
  }
  return time;
}

// CLI::PositiveNumber's own error spells out the largest double.
CLI::Validator Positive() {
  return {[](std::string& text) {
            return CLI::PositiveNumber(text).empty()
                       ? std::string()
                       : "expected a positive number, not '" + text + "'";
          },
          "POSITIVE"};
}

// CLI11 would wrap a negative number around, and clamp one that is too large.
CLI::Validator Seed() {
  return {[](std::string& text) {
            errno = 0;
            static_cast<void>(std::strtoull(text.c_str(), nullptr, 0));
            return errno == ERANGE || text.find('-') != std::string::npos
                       ? "expected a number from 0 to 2^64 - 1, not '" + text + "'"
                       : std::string();
          },
          ""};
}

void AddSeedList(CLI::App* command, HuntOptions& hunt) {
  const auto set = [&hunt](const std::string& text) {
    hunt.seed_list = SeedList::Parse(text);
    if (!hunt.seed_list.has_value()) {
      throw CLI::ValidationError("--seed-list",
                                 "expected seeds such as 7 or 1-20,42, not '" + text + "'");
    }
    hunt.first_seed = hunt.seed_list->FirstFrom(0).value();
    hunt.seeds = hunt.seed_list->size();
  };
  command->add_option_function<std::string>("--seed-list", set, "The seeds, such as 1-20,42")
      ->type_name("SEEDS")
      ->excludes("--seeds", "--start-seed");
}

// Keeps freed memory for the next run. Otherwise a third of the time goes to the kernel, which reclaims and zeroes the
// pages of every database that is reopened.
void KeepFreedMemory() {
  mallopt(M_TRIM_THRESHOLD, 1 << 30);
  mallopt(M_MMAP_THRESHOLD, 1 << 25);
  mallopt(M_TOP_PAD, 1 << 24);
}

unsigned Processors() { return std::max(1U, std::thread::hardware_concurrency()); }

// `is_auto` may be null.
void AddJobs(CLI::App* command, unsigned& jobs, bool* is_auto, const char* help) {
  jobs = Processors();
  const auto set = [&jobs, is_auto](const std::string& text) {
    const bool is_number = text != "auto";
    if (is_number && (!CLI::detail::lexical_cast(text, jobs) || jobs < 1 || jobs > kJobsMax)) {
      throw CLI::ValidationError("--jobs", absl::StrCat("expected auto or a number from 1 to ",
                                                        kJobsMax, ", not '", text, "'"));
    }
    if (is_auto != nullptr) {
      *is_auto = !is_number;
    }
  };
  command->add_option_function<std::string>("--jobs", set, help)->type_name("N|auto");
}

void RequirePlan(const std::string& command, const PlanSource& source) {
  if (!source.seed.has_value() && !source.file.has_value()) {
    throw UsageError(command + " needs --seed N or --plan FILE");
  }
}

// The commands and flags for external programs.
class ServeCommandLine {
 public:
  ServeCommandLine(CLI::App* app, CLI::App* hunt)
      : hunt_(hunt),
        serve_(app->add_subcommand("serve",
                                   "Serve a simulated cluster on loopback ports, to the command "
                                   "after -- or until stopped")) {
    serve_->footer("The exit code is the command's. docs/simulator/serve.md explains the rest.");
    auto* seed = serve_->add_option("--seed", command_.seed, "Seed from which faults are generated")
                     ->check(Seed());
    AddSharedFlags(serve_);
    serve_->add_option("--plan", command_.plan_file, "Path to a plan with the settings and faults")
        ->excludes(seed, "--faults", "--prefix", "--nodes", "--outage-max");
    serve_
        ->add_option("--schedule", command_.schedule,
                     "Seed of the threads' order and of all randomness, with --clock exact; "
                     "default: --seed, or 1")
        ->check(Seed());
    serve_->add_flag(
        "--double-check", command_.double_check,
        "Run twice, and fail if the output or the recording differs; needs --clock exact");
    serve_->add_option("--record", command_.record, "Path to write a plan to that replays the run");
    serve_->add_option("--html", command_.html, "Path to write an HTML report of the run to");
    hunt_flags_ = AddSharedFlags(hunt);
    for (CLI::Option* const flag : hunt_flags_) {
      flag->group("With a command after --, which runs once for each seed");
    }

    // The script that --stand-in creates runs this.
    stand_in_ = app->add_subcommand("stand-in")->group("");
    stand_in_->add_option("DIRECTORY", stand_in_directory_)->required();

    // A virtual clock runs this under its tracer.
    traced_ = app->add_subcommand("traced")->group("");

    controls_ = {
        app->add_subcommand("inject", "Inject a fault into a served cluster"),
        app->add_subcommand("advance", "Advance the clock of a served cluster"),
        app->add_subcommand("heal", "End the current and planned faults of a served cluster"),
        app->add_subcommand(
            "settle", "Wait until the faults of a served cluster have had their full effect")};
    controls_[0]
        ->add_option("FAULT", words_, "The fault, as in a plan: crash node=leader for=2")
        ->required();
    controls_[1]->add_option("TIME", words_, "A duration such as 61s")->required();
    controls_[3]->add_option("LIMIT", words_, "Time after which to fail; default: 5m");
    for (CLI::App* const control : controls_) {
      control->add_option("--url", url_, "URL of the control port")->envname("LOCKSTEP_SIM_URL");
    }
  }

  // Takes the arguments after "--". Returns the number of those before it.
  int TakeCommand(int argc, char** argv) {
    char** const dashes = std::find(argv, argv + argc, std::string_view("--"));
    if (dashes == argv + argc ||
        (argv[1] != serve_->get_name() && argv[1] != hunt_->get_name() &&
         argv[1] != stand_in_->get_name() && argv[1] != traced_->get_name())) {
      return argc;
    }
    command_.command.assign(dashes + 1, argv + argc);
    if (command_.command.empty()) {
      throw UsageError("expected a command after --");
    }
    return static_cast<int>(dashes - argv);
  }

  void Validate(const ShellCommands* shell, const HuntOptions& hunt) {
    command_.double_check = hunt.double_check && has_command();
    if (shell != nullptr) {
      shell->plan_of(command_);
    }
    ParseTimes();
  }

  bool has_command() const { return !command_.command.empty(); }
  bool has_real_clock() const { return command_.clock == ClockKind::kReal; }

  // Returns nullopt if another command was given.
  std::optional<int> Run(const ShellCommands* shell, const HuntOptions& hunt,
                         const std::string& program) {
    const auto control =
        std::ranges::find_if(controls_, [](CLI::App* each) { return each->parsed(); });
    if (!serve_->parsed() && control == controls_.end() && command_.command.empty()) {
      if (stand_in_->parsed() || traced_->parsed()) {
        throw UsageError("expected a command after --");
      }
      for (const CLI::Option* const flag : hunt_flags_) {
        if (flag->count() > 0) {
          throw UsageError(flag->get_name() + " needs a command after --");
        }
      }
      return std::nullopt;
    }
    if (shell == nullptr) {
      throw UsageError(
          "this program was built with --core-only, so it cannot serve external programs");
    }
    if (control != controls_.end()) {
      if (url_.empty()) {
        throw UsageError(
            "--url or LOCKSTEP_SIM_URL is required; serve and hunt set it for their command, "
            "except with --stand-in");
      }
      shell->control(url_, (*control)->get_name(), absl::StrJoin(words_, " "));
      return kExitClean;
    }
    if (stand_in_->parsed()) {
      return shell->stand_in(stand_in_directory_,
                             {command_.command.begin() + 1, command_.command.end()});
    }
    if (traced_->parsed()) {
      return shell->traced(command_.command);
    }
    command_.double_check |= hunt.double_check;
    ParseTimes();
    if (stops_with_stdin_) {
      shell->stop_with_stdin();
    }
    return serve_->parsed() ? shell->serve(command_, program)
                            : shell->hunt(command_, hunt, program);
  }

 private:
  void ParseTimes() {
    command_.timeout = ParseTime(timeout_, "--timeout: ");
    command_.outage_max = ParseTime(outage_max_, "--outage-max: ");
    if (command_.outage_max &&
        (*command_.outage_max < Milliseconds(1) || *command_.outage_max > Seconds(3600) ||
         command_.outage_max->ns % 1000 != 0)) {
      throw UsageError("--outage-max: expected whole microseconds from 1ms to 1h");
    }
  }

  std::vector<CLI::Option*> AddSharedFlags(CLI::App* app) {
    return {
        app->add_option("--faults", command_.kinds,
                        "Kinds of faults to generate, separated by commas: their names, default, "
                        "transparent (those that a client library should hide) or none")
            ->delimiter(',')
            ->allow_extra_args(false),
        app->add_option("--fault", command_.faults,
                        "A further fault, such as 'lose-response on=KV.Txn key=/jobs/* nth=3'; "
                        "may be repeated")
            ->allow_extra_args(false),
        app->add_option("--prefix", command_.prefix,
                        "Only requests for keys with this prefix trigger generated faults"),
        app->add_option("--nodes", command_.nodes, "Number of members")
            ->check(CLI::Range(1, 9))
            ->capture_default_str(),
        app->add_option("--outage-max", outage_max_,
                        "Maximum duration of a generated fault; default: 15s, or 500ms with "
                        "transparent faults"),
        app->add_option(
               "--port", command_.first_port,
               "Port of the first member; the others and the control port follow. Default: "
               "any free ones")
            ->check(CLI::Range(1, 65'526)),
        app->add_option("--endpoints", command_.endpoints,
                        "Form of ETCDCTL_ENDPOINTS; none removes the variable")
            ->check(CLI::IsMember({"hosts", "urls", "none"}))
            ->capture_default_str(),
        app->add_flag(
               "--stand-in", command_.uses_stand_in,
               "Replace the etcd program that the command starts, instead of serving a cluster")
            ->excludes("--nodes", "--port", "--endpoints"),
        app->add_option_function<std::string>(
               "--clock",
               [this](const std::string& name) {
                 command_.clock = name == "exact"     ? ClockKind::kExact
                                  : name == "virtual" ? ClockKind::kVirtual
                                                      : ClockKind::kReal;
               },
               "The command's clock: virtual skips all waiting, and exact also repeats each run "
               "exactly; default: real")
            ->check(CLI::IsMember({"real", "virtual", "exact"})),
        app->add_option("--timeout", timeout_,
                        "Time after which the command is ended and has failed"),
        app->add_flag("--fail-on-hints", command_.fails_on_hints,
                      "Fail if the traffic suggests a bug of the program"),
        app->add_flag("--stop-with-stdin", stops_with_stdin_,
                      "Stop as on SIGTERM when the pipe on standard input is closed or written to, "
                      "for example because the caller was killed")};
  }

  ServeCommand command_;
  bool stops_with_stdin_ = false;
  std::string timeout_;
  std::string outage_max_;
  std::string stand_in_directory_;
  std::string url_;
  std::vector<std::string> words_;
  CLI::App* const hunt_;
  CLI::App* const serve_;
  CLI::App* stand_in_ = nullptr;
  CLI::App* traced_ = nullptr;
  std::vector<CLI::Option*> hunt_flags_;
  std::vector<CLI::App*> controls_;
};

int Main(int argc, char** argv, const Application* application, const ShellCommands* shell) {
  const std::string program = ShellQuoted(argv[0]);
  storage::ReserveStandardDescriptors();
  google::protobuf::SetLogHandler(nullptr);  // corrupt messages are part of the simulation
  CLI::App app(
      application == nullptr
          ? "Runs Lockstep clusters in a deterministic simulation with injected faults, and checks "
            "every guarantee."
          : "Runs " + application->name +
                " on simulated Lockstep clusters with injected faults, and checks its invariants.",
      application == nullptr ? "lockstep-sim" : argv[0]);
  app.set_version_flag("--version", application == nullptr
                                        ? std::string("lockstep-sim ") + LockstepRelease()
                                        : VersionOf(application));
  app.require_subcommand(1);
  app.footer(kFooter);

  RunCommand run;
  CLI::App* run_app = app.add_subcommand("run", "Run one seed or plan, and report in detail");
  auto* seed = run_app->add_option("--seed", run.plan.seed, "Seed from which the plan is generated")
                   ->check(Seed());
  auto* plan = run_app->add_option("--plan", run.plan.file, "Path to a plan to run");
  seed->excludes(plan);
  constexpr char kRunSeedHelp[] = "Run seed, in place of the plan's seed line";
  run_app->add_option("--run-seed", run.plan.run_seed, kRunSeedHelp)->check(Seed())->needs(plan);
  run_app->add_flag("--trace", run.trace, "Print every event, one per line");
  run_app
      ->add_option("--trace-request", run.trace_request,
                   "Number of a request in the trace: print only its events, and what its member "
                   "does meanwhile")
      ->check(Positive())
      ->excludes("--trace");
  run_app
      ->add_option("--trace-json", run.trace_json,
                   "Path to write the trace to, as JSON lines; - is standard output")
      ->excludes("--trace-request");
  run_app->add_option("--html", run.html, "Path to write an HTML report of the run to");
  run_app->add_flag("--show-plan", run.show_plan, "Print the plan without running it");
  run_app->add_flag("--probes", run.lists_probes,
                    "List the store's coverage probes that the run reaches");
  run_app->add_flag("--double-check", run.double_check, "Run twice and compare the traces");
  run_app
      ->add_option("--stop-at", run.stop_at,
                   "Number of the trace event, from 1, at which to stop for a debugger")
      ->check(Positive())
      ->excludes("--trace-request");
  auto* history = run_app->add_option(
      "--history", run.history_file,
      "Path to write the history of client operations to (docs/simulator/histories.md)");

  const auto add_beyond = [](CLI::App* command, Budget* budget) {
    command->add_flag_callback(
        "--beyond", [budget] { *budget = Budget::kBeyond; },
        "Generate plans beyond the fault model: only safety must hold (docs/fault-model.md)");
  };
  add_beyond(run_app, &run.plan.budget);

  HuntOptions hunt;
  std::string hunt_time;
  std::string hunt_shrink_time;
  bool hunt_dry_run = false;
  CLI::App* hunt_app = app.add_subcommand("hunt", "Run many seeds, until one fails");
  hunt_app->add_option("--seeds", hunt.seeds, "Number of seeds")->check(Positive());
  hunt_app->add_option("--time", hunt_time, "Time limit, such as 90s, 10m or 2h");
  hunt_app->add_option("--start-seed", hunt.first_seed, "First seed")
      ->check(Seed())
      ->capture_default_str();
  AddSeedList(hunt_app, hunt);
  bool has_auto_jobs = true;
  AddJobs(hunt_app, hunt.jobs, &has_auto_jobs,
          "Number of parallel runs; default: auto, which is one per processor or, with a command "
          "in real time, as many as keep the processors busy");
  hunt_app->add_option("--junit", hunt.junit, "Path to write a summary to, in JUnit's XML");
  hunt_app->add_flag("--double-check", hunt.double_check,
                     "Run each seed twice and compare the traces; a command needs --clock exact");
  add_beyond(hunt_app, &hunt.budget);
  auto* hunt_plan = hunt_app
                        ->add_option("--plan", hunt.plan_file,
                                     "Path to a plan to run with each seed as its run seed")
                        ->excludes("--beyond");
  hunt_app->add_flag("--keep-going", hunt.keep_going, "Continue after a failure");
  hunt_app->add_flag("--probes", hunt.lists_probes,
                     "List how often each fault, operation and coverage probe occurred");
  hunt_app->add_flag("--require-probes", hunt.require_probes,
                     "Fail if no seed reaches some coverage probe");
  hunt_app->add_flag("--shrink,!--no-shrink", hunt.shrink,
                     "Shrink the quickest failure of each cause; the default");
  hunt_app->add_option("--shrink-time", hunt_shrink_time,
                       "Time limit for shrinking each cause; default: 1m, or 5m with a command");
  auto* hunt_out = hunt_app->add_option(
      "--out", hunt.folder,
      "Directory for the summary and, for each cause, the plans, output and HTML report");
  hunt_app
      ->add_flag("--resume", hunt.resume, "Resume the hunt in the --out directory, if there is one")
      ->needs(hunt_out);
  hunt_app
      ->add_option("--changed-since", hunt.changed_since,
                   "Git commit; prefer seeds that reach the code changed since then, and list "
                   "changed code that no seed reaches")
      ->type_name("COMMIT")
      ->excludes("--plan", "--resume", "--seed-list");
  hunt_app->add_flag("--json", hunt.json,
                     "Print the summary as JSON, and all other output to standard error");
  hunt_app->add_flag("--dry-run", hunt_dry_run, "Validate the options and exit");

  ShrinkCommand shrink;
  std::string shrink_time;
  CLI::App* shrink_app = app.add_subcommand(
      "shrink", "Reduce a failing plan to the smallest one that fails the same way");
  auto* shrink_seed =
      shrink_app->add_option("--seed", shrink.plan.seed, "Seed that fails")->check(Seed());
  auto* shrink_plan =
      shrink_app->add_option("--plan", shrink.plan.file, "Path to a plan that fails");
  shrink_seed->excludes(shrink_plan);
  shrink_app->add_option("--run-seed", shrink.plan.run_seed, kRunSeedHelp)
      ->check(Seed())
      ->needs(shrink_plan);
  shrink_app->add_option("--out", shrink.out_file,
                         "Path to write the shrunk plan to; default: standard output");
  shrink_app->add_option("--time", shrink_time, "Time limit; default: 2m");
  AddJobs(shrink_app, shrink.jobs, nullptr,
          "Number of parallel processes; default: auto, which is one per processor");
  shrink_app->add_flag("--double-check", shrink.double_check,
                       "Shrink a difference between two runs of the same plan");
  add_beyond(shrink_app, &shrink.plan.budget);
  shrink_app->add_flag("--json", shrink.json, "Print sizes, time and plan as JSON");

  std::vector<std::string> check_files;
  std::string check_model;
  CLI::App* check_app = app.add_subcommand("check", "Check recorded histories for linearizability");
  check_app->add_option("FILES", check_files, "History files (docs/simulator/histories.md)")
      ->required();
  check_app->add_option(
      "--model", check_model,
      "Model: register, kv, txn, mutex or store; default: the one each file names");

  BenchmarkCommand benchmark;
  CLI::App* benchmark_app = app.add_subcommand(
      "benchmark", "Measure the speed of simulating five-node clusters with faults");
  benchmark_app->footer(
      "Runs plan after plan, each with five nodes and with the settings and faults that `hunt`\n"
      "would generate from the same seed, checks them as `hunt` does, and reports the ratio of\n"
      "simulated time to processor time of one thread, final checks included.\n\n" +
      std::string(kFooter));
  benchmark_app->add_option("--seed", benchmark.seed, "First seed")
      ->check(Seed())
      ->capture_default_str();
  benchmark_app
      ->add_option("--operations-per-second", benchmark.operations_per_second,
                   "Client operations per simulated second")
      ->check(CLI::Range(1, 100'000))
      ->capture_default_str();
  benchmark_app->add_option("--seconds", benchmark.seconds, "Minimum number of simulated seconds")
      ->check(CLI::Range(1, 1'000'000))
      ->capture_default_str();

  using explore::Bounds;
  explore::ExploreCommand explore;
  std::string explore_time;
  CLI::App* explore_app = app.add_subcommand(
      "explore",
      "Explore every history of a small cluster, up to a bound (docs/simulator/exploration.md)");
  explore_app->add_option("--scope", explore.scopes, "Scopes to explore (see --list); default: all")
      ->delimiter(',');
  explore_app->add_flag("--list", explore.list, "Print the scopes and their bounds");
  const auto bound = [&](const char* name, auto field, const char* what) {
    const auto set = [&explore, name, field](const std::uint64_t& value) {
      absl::StrAppend(&explore.override_flags, " ", name, " ", value);
      explore.overrides.push_back([=](Bounds& bounds) { bounds.*field = value; });
    };
    return explore_app->add_option_function<std::uint64_t>(name, set, what);
  };
  const auto budget = [&](const char* name, auto field, const char* what) {
    bound(name, field, what)->check(CLI::Range(0, 200));
  };
  bound("--nodes", &Bounds::nodes, "Nodes")->check(CLI::Range(1, 5));
  budget("--terms", &Bounds::terms, "Maximum term");
  budget("--timeouts", &Bounds::timeouts, "Maximum number of election timeouts");
  budget("--silences", &Bounds::silences,
         "Maximum number of times that a node loses contact with the leader, or a leader with all "
         "others");
  budget("--ticks", &Bounds::ticks, "Maximum number of leader heartbeats and retransmissions");
  budget("--crashes", &Bounds::crashes, "Maximum number of crashes, each with a restart");
  budget("--writes", &Bounds::writes, "Maximum number of writes");
  budget("--reads", &Bounds::reads, "Maximum number of linearizable reads");
  budget("--checkpoints", &Bounds::checkpoints,
         "Maximum number of checkpoints, each with a log compaction");
  budget("--duplicates", &Bounds::duplicates,
         "Maximum number of duplicated messages; default: unlimited");
  bound("--depth", &Bounds::depth, "Maximum number of steps in a history")->check(Positive());
  explore_app->add_option("--states", explore.states, "Maximum number of distinct states per scope")
      ->check(Positive())
      ->capture_default_str();
  explore_app
      ->add_option("--memory", explore.memory_megabytes,
                   "Memory limit of the process, in megabytes")
      ->check(Positive())
      ->capture_default_str();
  explore_app->add_option(
      "--time", explore_time,
      "Processor time limit per scope, such as 90s, 10m or 2h; default: unlimited");

  CLI::App* format_app =
      app.add_subcommand("plan-format", "Print the reference of the plan format, as Markdown");

  run.plan.application = hunt.application = shrink.plan.application = application;
  if (application != nullptr) {  // these commands test only the store itself
    for (CLI::App* command : {check_app, benchmark_app, explore_app}) {
      command->disabled()->group("");
    }
    run_app->remove_option(history);
  }
  std::vector<std::string> parameters;
  if (application != nullptr && !application->parameters.empty()) {
    const std::string help = "A parameter of the application; may be repeated. Defaults: " +
                             absl::StrJoin(application->parameters, " ", absl::PairFormatter("="));
    for (CLI::App* command : {run_app, hunt_app, shrink_app}) {
      command->add_option("--parameter", parameters, help)
          ->type_name("NAME=VALUE")
          ->allow_extra_args(false);
    }
  }

  std::optional<ServeCommandLine> serve;
  if (application == nullptr) {
    argc = serve.emplace(&app, hunt_app).TakeCommand(argc, argv);
  }

  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? kExitClean : kExitUsage;
  }

  if (application != nullptr) {
    for (const std::string& text : parameters) {
      if (const std::string wrong = ReadParameter(*application, text, &hunt.parameters);
          !wrong.empty()) {
        throw UsageError("--parameter: " + wrong);
      }
    }
    run.plan.parameters = shrink.plan.parameters = hunt.parameters;
    if (hunt.require_probes && application->probes.empty()) {
      throw UsageError("--require-probes: the application declares no probe");
    }
  }
  if (format_app->parsed()) {
    std::fputs(PlanReferencePage().c_str(), stdout);
    return kExitClean;
  }
  KeepFreedMemory();
  UseSqliteInOneThread();
  if (run_app->parsed()) {
    RequirePlan("run", run.plan);
    return Run(run, program);
  }
  if (benchmark_app->parsed()) {
    return Benchmark(benchmark);
  }
  if (hunt_app->parsed()) {
    hunt.time = ParseTime(hunt_time);
    if (serve && serve->has_command()) {
      if (hunt.changed_since.has_value()) {
        throw UsageError("--changed-since excludes a command after --");
      }
      hunt.shrink_time = Seconds(300);  // one run may wait for a minute
      hunt.adapts_jobs = has_auto_jobs && serve->has_real_clock();
      hunt.jobs = hunt.adapts_jobs ? 2 : hunt.jobs;
    }
    hunt.shrink_time = ParseTime(hunt_shrink_time).value_or(hunt.shrink_time);
    if (!hunt.seeds.has_value() && !hunt.time.has_value()) {
      throw UsageError("hunt needs --seeds N, --time T or both");
    }
    if (hunt_plan->count() > 0) {
      if (serve && serve->has_command()) {
        throw UsageError("--plan excludes a command after --; use serve --plan");
      }
      hunt.plan = LoadPlan({.seed = {},
                            .file = hunt.plan_file,
                            .application = application,
                            .parameters = hunt.parameters});
      if (hunt.plan->settings.serves_program) {
        throw UsageError("--plan: the plan needs an external program; use serve --plan");
      }
    }
    if (hunt_dry_run) {
      if (serve.has_value()) {
        serve->Validate(shell, hunt);
      }
      std::printf("the options are valid\n");
      return kExitClean;
    }
    if (hunt.double_check) {
      hunt.run = RunPlanTwice;
    }
  }
  if (const std::optional<int> code = serve ? serve->Run(shell, hunt, program) : std::nullopt) {
    return *code;
  }
  if (hunt_app->parsed()) {
    return Hunt(hunt, program);
  }
  if (shrink_app->parsed()) {
    RequirePlan("shrink", shrink.plan);
    shrink.time = ParseTime(shrink_time).value_or(shrink.time);
    return ShrinkAndReport(shrink, program);
  }
  if (explore_app->parsed()) {
    explore.time = ParseTime(explore_time, "--time: ");
    return explore::Explore(explore, program);
  }
  const std::optional<history::Model> model = history::ModelNamed(check_model);
  if (!check_model.empty() && !model.has_value()) {
    throw UsageError("--model: expected register, kv, txn, mutex or store, not '" + check_model +
                     "'");
  }
  return CheckFiles(check_files, model, std::cout, std::cerr);
}

}  // namespace

int RunProgram(int argc, char** argv, const Application* application, const ShellCommands* shell) {
  int code = kExitUsage;
  try {
    code = Main(argc, argv, application, shell);
  } catch (const UsageError& error) {
    std::fprintf(stderr, "lockstep-sim: %s\n", error.what());
  }
  if (std::fflush(stdout) == 0 && std::ferror(stdout) == 0 && std::cout) {
    return code;
  }
  std::cerr << "lockstep-sim: cannot write to standard output\n";
  return code == kExitClean ? kExitUsage : code;
}

int SimulatorMain(int argc, char** argv, const Application& application) {
  if (const std::string problem = Validate(application); !problem.empty()) {
    std::cerr << argv[0] << ": " << problem << "\n";
    return kExitUsage;
  }
  return RunProgram(argc, argv, &application);
}

}  // namespace lockstep::sim
