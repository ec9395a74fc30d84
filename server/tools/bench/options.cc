#include "server/tools/bench/options.h"

#include <CLI/CLI.hpp>
#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "server/tools/bench/flags.h"
#include "server/tools/bench/scenarios.h"
#include "storage/status.h"

namespace lockstep::server::bench {
namespace {

constexpr char kFooter[] =
    "Exit codes:\n"
    "  0  measured, and every request succeeded\n"
    "  1  requests failed, or nothing could be measured\n"
    "  2  invalid arguments; nothing was sent\n";

struct RunArguments {
  SeriesArguments series;
  std::string api = "lockstep";
  std::string endpoints;
  std::string to = "leader";
  std::string pids;
  bool fill = false;
  net::TlsFiles tls;
};

void AddRun(CLI::App& app, RunArguments* a) {
  AddOption(app, "--api", "lockstep|etcd", &a->api, "API of the servers.");
  AddOption(app, "--endpoints", "HOST:PORT,...", &a->endpoints,
            "Client addresses of members, separated by commas. Default: 127.0.0.1:7201, or "
            "127.0.0.1:2379 with --api etcd.")
      ->envname("LOCKSTEP_ENDPOINTS");
  AddOption(app, "--to", "leader|all", &a->to,
            "Endpoints that receive the load: the leader, or all in turn. Writes to followers "
            "require --api etcd.");
  app.add_flag("--fill", a->fill,
               "Put each key once before measuring. Required for reads and conditional updates.");
  app.add_flag(
      "--tls", a->tls.enabled,
      "Connect with TLS, verified by the system's CAs. Implied by --cacert, --cert and --key.");
  AddOption(app, "--cacert", "PATH", &a->tls.ca_file,
            "CA bundle (PEM) that verifies server certificates.");
  AddOption(app, "--cert", "PATH", &a->tls.cert_file, "Client certificate (PEM) for mutual TLS.");
  AddOption(app, "--key", "PATH", &a->tls.key_file, "Private key (PEM) of --cert.");
  AddSeriesFlags(app, &a->series);
  AddOption(app, "--pids", "[NAME=]PID,...", &a->pids,
            "Process IDs of the servers on this machine, optionally named, to report their "
            "cost per operation and thread. With one for each of --endpoints, in the same order, "
            "the report marks the leader.");
}

absl::Status ParseServers(const std::string& pids, std::vector<ServerProcess>* servers) {
  for (const absl::string_view part : absl::StrSplit(pids, ',', absl::SkipEmpty())) {
    const std::vector<std::string> split = absl::StrSplit(part, absl::MaxSplits('=', 1));
    LOCKSTEP_ASSIGN_OR_RETURN(const int pid, ParseNumber("--pids", split.back(), 1, INT32_MAX));
    servers->push_back({split.front(), pid});
  }
  return absl::OkStatus();
}

absl::Status ParseEndpoints(const std::string& text, std::vector<Address>* endpoints) {
  for (const absl::string_view part : absl::StrSplit(text, ',')) {
    const absl::StatusOr<Address> address = ParseAddress(std::string(part));
    if (!address.ok()) {
      return Invalid(absl::StrCat("--endpoints: ", address.status().message()));
    }
    endpoints->push_back(*address);
  }
  return absl::OkStatus();
}

absl::Status CheckSupported(bool etcd, const std::vector<Mix>& mixes) {
  for (const Mix& mix : mixes) {
    if (!etcd && mix.preset != Preset::kNone) {
      return Invalid(absl::StrCat("--op: ", mix.ToString(), " requires --api etcd"));
    }
    for (const Mix::Part& part : mix.parts) {
      if (etcd && !EtcdSupports(part.operation)) {
        return Invalid(absl::StrCat("--op: etcd has no ", NameOf(part.operation)));
      }
      if (!etcd && !LockstepSupports(part.operation)) {
        return Invalid(absl::StrCat("--op: ", NameOf(part.operation), " requires --api etcd"));
      }
    }
  }
  return absl::OkStatus();
}

absl::Status CheckApiFlags(bool etcd, const Series& series) {
  if (!etcd && series.load.compact_every != Duration()) {
    return Invalid("--compact-every requires --api etcd");
  }
  if (!etcd && series.load.compacts_history) {
    return Invalid("--compact-history requires --api etcd");
  }
  return etcd && series.load.sessions ? Invalid("--sessions: etcd has no sessions")
                                      : absl::OkStatus();
}

absl::Status CheckWrites(const std::string& to, bool etcd, const Series& series) {
  for (const Mix& mix : series.mixes) {
    if (!etcd && to != "leader" && mix.Writes()) {
      return Invalid(
          absl::StrCat("--to ", to, ": without --api etcd, only Lockstep's leader accepts writes"));
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<Command> MakeRun(const CLI::App& app, const RunArguments& a) {
  RunCommand command{.fill = a.fill, .tls = a.tls};
  LOCKSTEP_ASSIGN_OR_RETURN(command.series, MakeSeries(app, a.series));
  LOCKSTEP_ASSIGN_OR_RETURN(command.etcd, ParseChoice("--api", a.api, "lockstep", "etcd"));
  if (a.tls.cert_file.empty() != a.tls.key_file.empty()) {
    return Invalid("--cert and --key must be given together");
  }
  command.tls.enabled = a.tls.enabled || !a.tls.ca_file.empty() || !a.tls.cert_file.empty();
  LOCKSTEP_ASSIGN_OR_RETURN(command.all_endpoints, ParseChoice("--to", a.to, "leader", "all"));
  const std::string default_endpoint = command.etcd ? "127.0.0.1:2379" : "127.0.0.1:7201";
  LOCKSTEP_RETURN_IF_ERROR(
      ParseEndpoints(a.endpoints.empty() ? default_endpoint : a.endpoints, &command.endpoints));
  LOCKSTEP_RETURN_IF_ERROR(ParseServers(a.pids, &command.servers));
  LOCKSTEP_RETURN_IF_ERROR(CheckSupported(command.etcd, command.series.mixes));
  LOCKSTEP_RETURN_IF_ERROR(CheckWrites(a.to, command.etcd, command.series));
  LOCKSTEP_RETURN_IF_ERROR(CheckApiFlags(command.etcd, command.series));
  return command;
}

struct CompareArguments {
  SeriesArguments series = {.operations = "put,get", .concurrency = "1,64,256"};
  std::string api = "lockstep";
  std::string to = "leader";
  std::string lockstepd;
  std::string lockstepd_flags;
  std::string etcd = "etcd";
  std::string against;
  std::string against_flags;
  std::string rounds = "4";
  std::string nodes = "3";
  std::string directory = "/var/tmp";
  std::string html;
  std::vector<std::string> scenarios;
  bool tls = false;
};

void AddCompare(CLI::App& app, CompareArguments* a) {
  AddOption(app, "--lockstepd", "PATH", &a->lockstepd,
            "Path to the lockstepd to measure. Default: the one in this program's directory.");
  AddOption(app, "--lockstepd-flags", "TEXT", &a->lockstepd_flags,
            "Additional flags for the lockstepd nodes, such as '--lease-reads on'.");
  AddOption(app, "--api", "lockstep|etcd", &a->api, "API through which lockstepd is measured.");
  AddOption(app, "--to", "leader|follower|all", &a->to,
            "Members that receive the load. Writes to a follower require --api etcd.");
  AddOption(app, "--etcd", "PATH", &a->etcd,
            "Path to the etcd to compare with. Default: the one in PATH.")
      ->default_str("");
  AddOption(app, "--against", "PATH", &a->against,
            "Path to another lockstepd to compare with, in place of etcd.")
      ->excludes("--etcd");
  AddOption(app, "--against-flags", "TEXT", &a->against_flags,
            "Additional flags for the nodes of --against or --etcd.");
  AddOption(app, "--rounds", "N", &a->rounds,
            "Number of measurements of each store, taken alternately.");
  AddOption(app, "--nodes", "N", &a->nodes, "Number of nodes in each cluster.");
  for (const Scenario& scenario : kScenarios) {
    app.add_flag_callback(
        absl::StrCat("--", scenario.name),
        [a, &scenario] { a->scenarios.emplace_back(scenario.name); },
        absl::StrCat("Also measure the ", scenario.unit, " ", scenario.description, "."));
  }
  app.add_flag("--tls", a->tls, "Use TLS for clients and peers, with generated certificates.");
  AddSeriesFlags(app, &a->series);
  AddOption(app, "--dir", "PATH", &a->directory, "Directory for the nodes' temporary data.");
  AddOption(app, "--html", "FILE", &a->html, "Path of an HTML report with plots to write.");
  app.footer(
      "With --failover, --restart, --catch-up, --watch-memory or --lease-memory, other load is\n"
      "measured only if --op is given.");
}

absl::StatusOr<Target> ParseTarget(const std::string& text) {
  if (text == "leader") {
    return Target::kLeader;
  }
  if (text == "follower") {
    return Target::kFollower;
  }
  if (text == "all") {
    return Target::kAll;
  }
  return Invalid(absl::StrCat("--to: '", text, "' is not one of leader, follower, all"));
}

absl::StatusOr<Command> MakeCompare(const CLI::App& app, const CompareArguments& a) {
  CompareCommand command{
      .scenarios = a.scenarios, .directory = a.directory, .html = a.html, .tls = a.tls};
  LOCKSTEP_ASSIGN_OR_RETURN(command.series, MakeSeries(app, a.series));
  if (a.tls && !command.series.load.benchmark_command.empty()) {
    return Invalid("--tls does not apply to --op benchmark");
  }
  if (app.count("--op") == 0 && !a.scenarios.empty()) {
    command.series.mixes.clear();
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const bool uses_etcd_api,
                            ParseChoice("--api", a.api, "lockstep", "etcd"));
  const bool etcd = a.against.empty();
  const std::string sibling =
      std::filesystem::read_symlink("/proc/self/exe").parent_path() / "lockstepd";
  command.clusters = {
      ClusterConfig{.name = "lockstep",
                    .uses_etcd_api = uses_etcd_api,
                    .program = a.lockstepd.empty() ? sibling : a.lockstepd,
                    .flags = absl::StrSplit(a.lockstepd_flags, ' ', absl::SkipEmpty())},
      ClusterConfig{.name = etcd ? "etcd" : "other",
                    .etcd = etcd,
                    .uses_etcd_api = etcd || uses_etcd_api,
                    .program = etcd ? a.etcd : a.against,
                    .flags = absl::StrSplit(a.against_flags, ' ', absl::SkipEmpty())}};
  LOCKSTEP_ASSIGN_OR_RETURN(command.rounds, ParseNumber("--rounds", a.rounds, 1, 1000));
  LOCKSTEP_ASSIGN_OR_RETURN(const auto nodes, ParseNumber<std::size_t>("--nodes", a.nodes, 1, 9));
  for (const Scenario& scenario : kScenarios) {
    if (absl::c_linear_search(a.scenarios, scenario.name) && nodes < scenario.nodes_min) {
      return Invalid(absl::StrCat("--", scenario.name, " requires at least three --nodes"));
    }
  }
  LOCKSTEP_RETURN_IF_ERROR(CheckApiFlags(uses_etcd_api, command.series));
  LOCKSTEP_ASSIGN_OR_RETURN(command.target, ParseTarget(a.to));
  if (command.target == Target::kFollower && nodes < 2) {
    return Invalid("--to follower requires at least two --nodes");
  }
  LOCKSTEP_RETURN_IF_ERROR(CheckWrites(a.to, uses_etcd_api, command.series));
  for (ClusterConfig& config : command.clusters) {
    config.nodes = nodes;
    config.max_age = command.series.max_age;
    LOCKSTEP_ASSIGN_OR_RETURN(config.program, FindProgram(config.program));
    LOCKSTEP_RETURN_IF_ERROR(CheckSupported(config.uses_etcd_api, command.series.mixes));
  }
  return command;
}

}  // namespace

absl::StatusOr<Invocation> ParseCommandLine(const std::vector<std::string>& arguments) {
  CLI::App app("Benchmarks a Lockstep or etcd cluster.", "lockstep-bench");
  app.fallthrough();  // common flags may follow the subcommand
  app.get_formatter()->column_width(34);
  bool version = false;
  Invocation invocation;
  app.add_flag("--json", invocation.json, "Print JSON, one line per measurement.");
  app.add_flag("--version", version, "Print the version and exit.");
  RunArguments run_arguments;
  CLI::App* const run = app.add_subcommand("run", "Measure a running cluster.");
  AddRun(*run, &run_arguments);
  CompareArguments compare_arguments;
  CLI::App* const compare = app.add_subcommand(
      "compare", "Start Lockstep and another store on this machine, and measure them alternately.");
  AddCompare(*compare, &compare_arguments);
  app.require_subcommand(0, 1);
  app.footer(kFooter);
  try {
    app.parse(std::vector<std::string>(arguments.rbegin(), arguments.rend()));
  } catch (const CLI::CallForHelp&) {
    const std::vector<CLI::App*> chosen = app.get_subcommands();
    invocation.print = chosen.empty() ? app.help() : chosen.front()->help(app.get_name());
    return invocation;
  } catch (const CLI::ExtrasError&) {
    const std::vector<std::string> extras = app.remaining(true);
    return Invalid(
        absl::StrCat("unknown argument '", extras.empty() ? std::string() : extras.front(), "'"));
  } catch (const CLI::ParseError& error) {
    return Invalid(absl::StrReplaceAll(error.what(), {{"\n", " "}}));
  }
  if (version) {
    invocation.print = "lockstep-bench " LOCKSTEP_VERSION "\n";
    return invocation;
  }
  if (!run->parsed() && !compare->parsed()) {
    return Invalid("expected run or compare; see --help");
  }
  LOCKSTEP_ASSIGN_OR_RETURN(invocation.command, run->parsed()
                                                    ? MakeRun(*run, run_arguments)
                                                    : MakeCompare(*compare, compare_arguments));
  return invocation;
}

}  // namespace lockstep::server::bench
