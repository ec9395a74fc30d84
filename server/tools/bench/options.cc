#include "server/tools/bench/options.h"

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <utility>

#include "absl/strings/str_split.h"
#include "server/tools/bench/scenarios.h"
#include "server/tools/bench/series_flags.h"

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
  app.add_option("--api", a->api, "API of the servers.")
      ->type_name("lockstep|etcd")
      ->default_str(a->api);
  app.add_option("--endpoints", a->endpoints,
                 "Client addresses of members, separated by commas. Default: 127.0.0.1:7201, or "
                 "127.0.0.1:2379 with --api etcd.")
      ->type_name("HOST:PORT,...")
      ->envname("LOCKSTEP_ENDPOINTS");
  app.add_option("--to", a->to,
                 "Endpoints that receive the load: the leader, or all in turn. Writes to followers "
                 "require --api etcd.")
      ->type_name("leader|all")
      ->default_str(a->to);
  app.add_flag("--fill", a->fill, "Put each key once before measuring. Required for reads.");
  app.add_flag(
      "--tls", a->tls.enabled,
      "Connect with TLS, verified by the system's CAs. Implied by --cacert, --cert and --key.");
  app.add_option("--cacert", a->tls.ca_file, "CA bundle (PEM) that verifies server certificates.")
      ->type_name("PATH");
  app.add_option("--cert", a->tls.cert_file, "Client certificate (PEM) for mutual TLS.")
      ->type_name("PATH");
  app.add_option("--key", a->tls.key_file, "Private key (PEM) of --cert.")->type_name("PATH");
  AddSeriesFlags(app, &a->series);
  app.add_option("--pids", a->pids,
                 "Process IDs of the servers on this machine, optionally named, to report their "
                 "cost per operation.")
      ->type_name("[NAME=]PID,...");
}

absl::Status ParseServers(const std::string& pids, std::vector<ServerProcess>* servers) {
  for (const absl::string_view part : absl::StrSplit(pids, ',', absl::SkipEmpty())) {
    const std::vector<std::string> split = absl::StrSplit(part, absl::MaxSplits('=', 1));
    const absl::StatusOr<int> pid = ParseNumber("--pids", split.back(), 1, INT32_MAX);
    if (!pid.ok()) {
      return pid.status();
    }
    servers->push_back({split.front(), *pid});
  }
  return absl::OkStatus();
}

absl::Status ParseEndpoints(const std::string& text, std::vector<Address>* endpoints) {
  for (const absl::string_view part : absl::StrSplit(text, ',')) {
    const absl::StatusOr<Address> address = ParseAddress(std::string(part));
    if (!address.ok()) {
      return Invalid(absl::StrCat("--endpoints: ", std::string(address.status().message())));
    }
    endpoints->push_back(*address);
  }
  return absl::OkStatus();
}

absl::Status CheckSupported(bool etcd, const std::vector<Mix>& mixes) {
  for (const Mix& mix : mixes) {
    for (const Mix::Part& part : mix.parts) {
      if (etcd && !EtcdSupports(part.operation)) {
        return Invalid(absl::StrCat("--op: etcd has no ", NameOf(part.operation)));
      }
      if (!etcd && !LockstepSupports(part.operation)) {
        return Invalid(
            absl::StrCat("--op: ", mix.is_kubernetes ? "kubernetes" : NameOf(part.operation),
                         " requires --api etcd"));
      }
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> ParseApi(const std::string& text) {
  if (text != "lockstep" && text != "etcd") {
    return Invalid(absl::StrCat("--api: '", text, "' is neither lockstep nor etcd"));
  }
  return text == "etcd";
}

absl::Status CheckApiFlags(bool etcd, const Series& series) {
  if (!etcd && series.load.compact_every != Duration()) {
    return Invalid("--compact-every requires --api etcd");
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

absl::StatusOr<Command> MakeRun(const RunArguments& a) {
  absl::StatusOr<Series> series = MakeSeries(a.series);
  if (!series.ok()) {
    return series.status();
  }
  const absl::StatusOr<bool> etcd = ParseApi(a.api);
  if (!etcd.ok()) {
    return etcd.status();
  }
  RunCommand command{.series = *std::move(series), .etcd = *etcd, .fill = a.fill, .tls = a.tls};
  if (a.tls.cert_file.empty() != a.tls.key_file.empty()) {
    return Invalid("--cert and --key must be given together");
  }
  command.tls.enabled = a.tls.enabled || !a.tls.ca_file.empty() || !a.tls.cert_file.empty();
  command.all_endpoints = a.to == "all";
  if (!command.all_endpoints && a.to != "leader") {
    return Invalid(absl::StrCat("--to: '", a.to, "' is neither leader nor all"));
  }
  const std::string default_endpoint = command.etcd ? "127.0.0.1:2379" : "127.0.0.1:7201";
  absl::Status status =
      ParseEndpoints(a.endpoints.empty() ? default_endpoint : a.endpoints, &command.endpoints);
  status.Update(ParseServers(a.pids, &command.servers));
  status.Update(CheckSupported(command.etcd, command.series.mixes));
  status.Update(CheckWrites(a.to, command.etcd, command.series));
  status.Update(CheckApiFlags(command.etcd, command.series));
  if (!status.ok()) {
    return status;
  }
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
  app.add_option("--lockstepd", a->lockstepd,
                 "Path to the lockstepd to measure. Default: the one in this program's directory.")
      ->type_name("PATH");
  app.add_option("--lockstepd-flags", a->lockstepd_flags,
                 "Additional flags for the lockstepd nodes, such as '--lease-reads on'.")
      ->type_name("TEXT");
  app.add_option("--api", a->api, "API through which lockstepd is measured.")
      ->type_name("lockstep|etcd")
      ->default_str(a->api);
  app.add_option("--to", a->to,
                 "Node that receives the load. Writes to a follower require --api etcd.")
      ->type_name("leader|follower")
      ->default_str(a->to);
  app.add_option("--etcd", a->etcd, "Path to the etcd to compare with. Default: the one in PATH.")
      ->type_name("PATH");
  app.add_option("--against", a->against,
                 "Path to another lockstepd to compare with, in place of etcd.")
      ->type_name("PATH")
      ->excludes("--etcd");
  app.add_option("--against-flags", a->against_flags,
                 "Additional flags for the nodes of --against or --etcd.")
      ->type_name("TEXT");
  app.add_option("--rounds", a->rounds, "Number of measurements of each store, taken alternately.")
      ->type_name("N")
      ->default_str(a->rounds);
  app.add_option("--nodes", a->nodes, "Number of nodes in each cluster.")
      ->type_name("N")
      ->default_str(a->nodes);
  for (const Scenario& scenario : kScenarios) {
    app.add_flag_callback(
        absl::StrCat("--", scenario.name),
        [a, &scenario] { a->scenarios.emplace_back(scenario.name); },
        absl::StrCat("Also measure the ", scenario.unit, " ", scenario.description, "."));
  }
  app.add_flag("--tls", a->tls, "Use TLS for clients and peers, with generated certificates.");
  AddSeriesFlags(app, &a->series);
  app.add_option("--dir", a->directory, "Directory for the nodes' temporary data.")
      ->type_name("PATH")
      ->default_str(a->directory);
  app.add_option("--html", a->html, "Path of an HTML report with plots to write.")
      ->type_name("FILE");
  app.footer(
      "With --failover, --restart, --catch-up, --watch-memory or --lease-memory, other load is\n"
      "measured only if --op is given.");
}

absl::Status CheckComparedNode(const std::string& to, std::size_t nodes, bool etcd,
                               const Series& series) {
  if (to == "leader") {
    return absl::OkStatus();
  }
  if (to != "follower") {
    return Invalid(absl::StrCat("--to: '", to, "' is neither leader nor follower"));
  }
  return nodes < 2 ? Invalid("--to follower requires at least two --nodes")
                   : CheckWrites(to, etcd, series);
}

absl::StatusOr<Command> MakeCompare(const CompareArguments& a, bool has_op_flag) {
  absl::StatusOr<Series> series = MakeSeries(a.series);
  if (!series.ok()) {
    return series.status();
  }
  CompareCommand command{.series = *std::move(series),
                         .scenarios = a.scenarios,
                         .directory = a.directory,
                         .html = a.html,
                         .to_follower = a.to == "follower",
                         .tls = a.tls};
  if (!has_op_flag && !a.scenarios.empty()) {
    command.series.mixes.clear();
  }
  const absl::StatusOr<bool> uses_etcd_api = ParseApi(a.api);
  if (!uses_etcd_api.ok()) {
    return uses_etcd_api.status();
  }
  const bool etcd = a.against.empty();
  const std::string sibling =
      std::filesystem::read_symlink("/proc/self/exe").parent_path() / "lockstepd";
  command.clusters = {
      ClusterConfig{.name = "lockstep",
                    .uses_etcd_api = *uses_etcd_api,
                    .program = a.lockstepd.empty() ? sibling : a.lockstepd,
                    .flags = absl::StrSplit(a.lockstepd_flags, ' ', absl::SkipEmpty())},
      ClusterConfig{.name = etcd ? "etcd" : "other",
                    .etcd = etcd,
                    .uses_etcd_api = etcd || *uses_etcd_api,
                    .program = etcd ? a.etcd : a.against,
                    .flags = absl::StrSplit(a.against_flags, ' ', absl::SkipEmpty())}};
  absl::Status status = Take(ParseNumber("--rounds", a.rounds, 1, 1000), &command.rounds);
  std::size_t nodes = 0;
  status.Update(Take(ParseNumber<std::size_t>("--nodes", a.nodes, 1, 9), &nodes));
  for (const Scenario& scenario : kScenarios) {
    const bool is_selected =
        std::find(a.scenarios.begin(), a.scenarios.end(), scenario.name) != a.scenarios.end();
    if (status.ok() && is_selected && nodes < scenario.nodes_min) {
      status = Invalid(absl::StrCat("--", scenario.name, " requires at least three --nodes"));
    }
  }
  status.Update(CheckApiFlags(*uses_etcd_api, command.series));
  status.Update(CheckComparedNode(a.to, nodes, *uses_etcd_api, command.series));
  for (ClusterConfig& config : command.clusters) {
    config.nodes = nodes;
    config.max_age = command.series.max_age;
    status.Update(Take(FindProgram(config.program), &config.program));
    status.Update(CheckSupported(config.uses_etcd_api, command.series.mixes));
  }
  if (!status.ok()) {
    return Invalid(std::string(status.message()));
  }
  return command;
}

std::string OneLine(std::string text) {
  std::replace(text.begin(), text.end(), '\n', ' ');
  return text;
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
    return Invalid(OneLine(error.what()));
  }
  if (version) {
    invocation.print = "lockstep-bench " LOCKSTEP_VERSION "\n";
    return invocation;
  }
  if (!run->parsed() && !compare->parsed()) {
    return Invalid("expected run or compare; see --help");
  }
  absl::StatusOr<Command> command =
      run->parsed() ? MakeRun(run_arguments)
                    : MakeCompare(compare_arguments, compare->count("--op") > 0);
  if (!command.ok()) {
    return command.status();
  }
  invocation.command = *std::move(command);
  return invocation;
}

}  // namespace lockstep::server::bench
