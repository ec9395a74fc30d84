#include "server/tools/bench/options.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <charconv>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "core/base/parsing.h"
#include "core/types.h"
#include "server/tools/bench/scenarios.h"
#include "storage/status.h"

namespace lockstep::server::bench {
namespace {

constexpr int kConcurrencyMax = 100'000;
constexpr std::uint64_t kKeysMax = 1'000'000'000'000;
constexpr std::uint64_t kKeysOfTxnMax = 100'000'000;  // the revision of each is held in memory
constexpr std::uint64_t kWatchersMax = 100'000;
constexpr std::uint64_t kLeasesMax = 1'000'000;
constexpr std::size_t kWatchedValueMin = 16;  // a value starts with the ID of its request

constexpr char kDefaultRangeKeys[] = "1,100,10000";
constexpr char kDefaultWatchers[] = "1,100,1000";
constexpr char kDefaultLeases[] = "10000";

constexpr char kKubernetes[] = "kubernetes";

constexpr char kFooter[] =
    "Exit codes:\n"
    "  0  measured, and every request succeeded\n"
    "  1  requests failed, or nothing could be measured\n"
    "  2  invalid arguments; nothing was sent\n";

absl::Status Invalid(const std::string& text) { return absl::InvalidArgumentError(text); }

template <class Number>
absl::StatusOr<Number> ParseNumber(const std::string& flag, std::string_view text, Number low,
                                   Number high) {
  Number number{};
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc() || end != text.data() + text.size() || number < low || number > high) {
    return Invalid(absl::StrCat(flag, ": '", std::string(text), "' is not a whole number from ",
                                low, " to ", high));
  }
  return number;
}

// Parses a list such as "1,100,10000".
template <class Number>
absl::StatusOr<std::vector<Number>> ParseNumbers(const std::string& flag, const std::string& text,
                                                 Number max) {
  std::vector<Number> numbers;
  for (const absl::string_view part : absl::StrSplit(text, ',')) {
    LOCKSTEP_ASSIGN_OR_RETURN(numbers.emplace_back(),
                              ParseNumber<Number>(flag, std::string(part), 1, max));
  }
  return numbers;
}

absl::StatusOr<Duration> ParseTime(const std::string& flag, const std::string& text, Duration min) {
  const std::optional<Duration> time = ParseDuration(text, Seconds(1));
  if (!time || *time < min || *time > Seconds(86'400)) {
    return Invalid(absl::StrCat(flag, ": '", text, "' is not a duration such as 500ms or 10s"));
  }
  return *time;
}

// Parses a flag with two possible values.
absl::StatusOr<bool> ParseChoice(const char* flag, const std::string& text, const char* if_false,
                                 const char* if_true) {
  if (text != if_false && text != if_true) {
    return Invalid(absl::StrCat(flag, ": '", text, "' is neither ", if_false, " nor ", if_true));
  }
  return text == if_true;
}

// The help shows the initial `*value` as the default, unless it is empty.
CLI::Option* AddOption(CLI::App& app, const char* flag, const char* type, std::string* value,
                       const std::string& help) {
  return app.add_option(flag, *value, help)->type_name(type)->default_str(*value);
}

void AddOption(CLI::App& app, const char* flag, const char* type, std::optional<std::string>* value,
               const std::string& help) {
  app.add_option(flag, *value, help)->type_name(type);
}

// The unparsed flags that both subcommands share.
struct SeriesArguments {
  std::string operations = "put";
  std::string concurrency = "64";
  std::optional<std::string> connections;
  std::optional<std::string> range_keys;
  std::optional<std::string> watchers;
  std::optional<std::string> leases;
  std::string rate = "0";
  std::string keys = "100000";
  std::string key_size = "20";
  std::string value_size = "256";
  std::string values = "random";
  std::string compact_every = "0";
  std::string distribution = "uniform";
  std::string warmup = "1s";
  std::string duration = "4s";
  std::string seed = "1";
  std::string timeout = "10s";
  std::string max_age = "1s";
  bool sessions = false;
};

SeriesArguments WithKubernetesDefaults(const CLI::App& app, SeriesArguments a) {
  // The first compaction comes after two intervals; the measurement begins 30 s later.
  for (const auto& [flag, field, value] :
       {std::tuple("--value-size", &a.value_size, "4000-20000"),
        std::tuple("--values", &a.values, "pods"),
        std::tuple("--compact-every", &a.compact_every, "5s"),
        std::tuple("--warmup", &a.warmup, "40s"), std::tuple("--duration", &a.duration, "20s"),
        std::tuple("--concurrency", &a.concurrency, "64")}) {
    if (app.count(flag) == 0) {
      *field = value;
    }
  }
  return a;
}

// Parses one operation, or a mix such as "get:80+put:20".
absl::StatusOr<Mix> ParseMix(const std::string& text) {
  if (text == kKubernetes) {
    return Mix::Kubernetes();
  }
  Mix mix;
  int sum = 0;
  for (const absl::string_view part : absl::StrSplit(text, '+')) {
    const std::pair<std::string, std::string> split = absl::StrSplit(part, absl::MaxSplits(':', 1));
    const auto* const end = kOperationNames.begin() + kSelectableOperations;
    const auto* const name = std::find(kOperationNames.begin(), end, split.first);
    if (name == end) {
      return Invalid(absl::StrCat("--op: '", split.first, "' is not one of ",
                                  absl::StrJoin(kOperationNames.begin(), end, ", "), ", ",
                                  kKubernetes));
    }
    const bool alone = part == text && split.second.empty();
    LOCKSTEP_ASSIGN_OR_RETURN(const int percent,
                              alone ? 100 : ParseNumber("--op: percentage", split.second, 1, 100));
    sum += percent;
    mix.parts.push_back({static_cast<Operation>(name - kOperationNames.begin()), percent});
  }
  if (sum != 100) {
    return Invalid(absl::StrCat("--op: the percentages of '", text, "' add up to ", sum));
  }
  if (mix.Has(Operation::kWatch) && mix.parts.size() > 1) {
    return Invalid("--op: watch cannot be part of a mix");
  }
  return mix;
}

// Checks that the key space and the flags suit the operations.
absl::Status CheckMixes(const SeriesArguments& a, const KeySpace& space,
                        const std::vector<Mix>& mixes) {
  const auto has = [&mixes](Operation operation) {
    return absl::c_any_of(mixes, [operation](const Mix& mix) { return mix.Has(operation); });
  };
  for (const auto& [flag, is_given, operation] :
       {std::tuple("--range-keys", a.range_keys.has_value(), Operation::kRange),
        std::tuple("--watchers", a.watchers.has_value(), Operation::kWatch),
        std::tuple("--leases", a.leases.has_value(), Operation::kKeepAlive)}) {
    if (is_given && !has(operation)) {
      return Invalid(absl::StrCat(flag, " requires --op ", NameOf(operation)));
    }
  }
  for (const Mix& mix : mixes) {
    if (mix.range_keys > space.keys) {
      return Invalid(absl::StrCat("--range-keys: a range of ", mix.range_keys,
                                  " keys, and there are ", space.keys, " (--keys)"));
    }
  }
  if (mixes.size() > 1 && absl::c_any_of(mixes, [](const Mix& mix) { return mix.is_kubernetes; })) {
    return Invalid("--op: kubernetes has defaults of its own, and must be the only operation");
  }
  if (has(Operation::kTxn) && space.keys > kKeysOfTxnMax) {
    return Invalid(absl::StrCat("--keys: at most ", kKeysOfTxnMax, " with --op txn"));
  }
  if (has(Operation::kWatch) && space.value_size < kWatchedValueMin) {
    return Invalid(absl::StrCat("--value-size: at least ", kWatchedValueMin, " with --op watch"));
  }
  return absl::OkStatus();
}

// Ranges are measured with each number of keys, and watches with each number of watchers.
absl::Status ParseMixes(const SeriesArguments& a, const KeySpace& space, std::vector<Mix>* mixes) {
  LOCKSTEP_ASSIGN_OR_RETURN(
      const auto range_keys,
      ParseNumbers("--range-keys", a.range_keys.value_or(kDefaultRangeKeys), kKeysMax));
  LOCKSTEP_ASSIGN_OR_RETURN(
      const auto watchers,
      ParseNumbers("--watchers", a.watchers.value_or(kDefaultWatchers), kWatchersMax));
  for (const absl::string_view part : absl::StrSplit(a.operations, ',')) {
    LOCKSTEP_ASSIGN_OR_RETURN(Mix mix, ParseMix(std::string(part)));
    if (mix.Has(Operation::kRange)) {
      for (const std::uint64_t keys : range_keys) {
        mixes->push_back({.parts = mix.parts, .range_keys = keys});
      }
    } else if (mix.Has(Operation::kWatch)) {
      for (const std::uint64_t number : watchers) {
        mixes->push_back({.parts = mix.parts, .watchers = number});
      }
    } else {
      mixes->push_back(std::move(mix));
    }
  }
  return CheckMixes(a, space, *mixes);
}

absl::Status ParseKeySpace(const SeriesArguments& a, KeySpace* space) {
  LOCKSTEP_ASSIGN_OR_RETURN(space->keys, ParseNumber<std::uint64_t>("--keys", a.keys, 1, kKeysMax));
  LOCKSTEP_ASSIGN_OR_RETURN(space->key_size,
                            ParseNumber<std::size_t>("--key-size", a.key_size, kKeySizeMin, 65536));
  const std::size_t dash = a.value_size.find('-', 1);
  LOCKSTEP_ASSIGN_OR_RETURN(
      space->value_size,
      ParseNumber<std::size_t>("--value-size", a.value_size.substr(0, dash), 1, 1 << 30));
  if (dash != std::string::npos) {
    LOCKSTEP_ASSIGN_OR_RETURN(
        space->value_size_max,
        ParseNumber<std::size_t>("--value-size", a.value_size.substr(dash + 1), space->value_size,
                                 1 << 30));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(space->has_pods, ParseChoice("--values", a.values, "random", "pods"));
  if (a.distribution == "zipf") {
    space->distribution = Distribution::kZipf;
  } else if (a.distribution == "sequential") {
    space->distribution = Distribution::kSequential;
  } else if (a.distribution != "uniform") {
    return Invalid(absl::StrCat("--distribution: '", a.distribution,
                                "' is not one of uniform, zipf, sequential"));
  }
  return absl::OkStatus();
}

void AddSeriesFlags(CLI::App& app, SeriesArguments* a) {
  AddOption(
      app, "--op", "OP,...", &a->operations,
      "Workloads to measure in turn: put, get (linearizable), get-lease, get-serializable, "
      "get-bounded, cas (a transaction that puts if the key is unchanged), or a mix such as "
      "get:80+put:20. With --api etcd also range; txn (cas with any key, as Kubernetes updates "
      "objects); watch (from a put to the event at each watcher); lease (grant, then revoke); "
      "keep-alive; list (the next page of 100 keys); kubernetes (updates of pods and node "
      "leases, gets and lists, with three watchers: --values pods --value-size 4000-20000 "
      "--compact-every 5s --warmup 40s --duration 20s --concurrency 64, unless given).");
  AddOption(app, "--concurrency", "N,...", &a->concurrency,
            "Numbers of requests in flight, measured in turn. With --rate: the maximum.");
  AddOption(app, "--range-keys", "N,...", &a->range_keys,
            absl::StrCat(
                "Numbers of keys in a range, measured in turn. Default: ", kDefaultRangeKeys, "."));
  AddOption(app, "--watchers", "N,...", &a->watchers,
            absl::StrCat("Numbers of watchers on all keys, measured in turn. Default: ",
                         kDefaultWatchers, "."));
  AddOption(app, "--leases", "N", &a->leases,
            absl::StrCat("Number of leases to keep alive. Default: ", kDefaultLeases, "."));
  AddOption(app, "--connections", "N", &a->connections,
            "Number of connections. Default: 1 if --concurrency is below 16, else 10.");
  AddOption(app, "--rate", "N", &a->rate,
            "Requests per second, sent open-loop; latency counts from when each was due. 0: "
            "closed-loop, each request follows a response.");
  AddOption(app, "--keys", "N", &a->keys, "Number of keys.");
  AddOption(app, "--key-size", "BYTES", &a->key_size, "Size of a key.");
  AddOption(app, "--value-size", "BYTES[-BYTES]", &a->value_size,
            "Size of a value, or a range of sizes. Every put has a new value.");
  AddOption(app, "--values", "random|pods", &a->values,
            "Kind of values: random bytes, or objects that compress about 4 to 1.");
  AddOption(app, "--compact-every", "TIME", &a->compact_every,
            "Interval of compactions, each up to the revision at the previous one. Requires "
            "--api etcd. 0: never.");
  AddOption(app, "--distribution", "uniform|zipf|sequential", &a->distribution,
            "Distribution of the requested keys.");
  AddOption(app, "--warmup", "TIME", &a->warmup,
            "Duration of unmeasured load before each measurement.");
  AddOption(app, "--duration", "TIME", &a->duration,
            "Duration of each measurement, extended until the first response.");
  AddOption(app, "--seed", "N", &a->seed, "Seed for random keys, values and mixes.");
  AddOption(app, "--timeout", "TIME", &a->timeout, "Timeout for connecting and for each response.");
  AddOption(app, "--max-age", "TIME", &a->max_age, "Maximum staleness of get-bounded reads.");
  app.add_flag("--sessions", a->sessions,
               "Write in sessions, one per connection, as Lockstep's C++ client does. Not "
               "available with etcd.");
}

absl::StatusOr<Series> MakeSeries(const CLI::App& app, const SeriesArguments& arguments) {
  const SeriesArguments a =
      arguments.operations == kKubernetes ? WithKubernetesDefaults(app, arguments) : arguments;
  Series series;
  LoadOptions& load = series.load;
  LOCKSTEP_RETURN_IF_ERROR(ParseKeySpace(a, &load.space));
  LOCKSTEP_RETURN_IF_ERROR(ParseMixes(a, load.space, &series.mixes));
  LOCKSTEP_ASSIGN_OR_RETURN(series.concurrencies,
                            ParseNumbers("--concurrency", a.concurrency, kConcurrencyMax));
  if (a.connections) {
    LOCKSTEP_ASSIGN_OR_RETURN(series.connections,
                              ParseNumber("--connections", *a.connections, 1, 10'000));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(load.rate, ParseNumber("--rate", a.rate, 0, 100'000'000));
  LOCKSTEP_ASSIGN_OR_RETURN(
      load.leases,
      ParseNumber<std::uint64_t>("--leases", a.leases.value_or(kDefaultLeases), 1, kLeasesMax));
  LOCKSTEP_ASSIGN_OR_RETURN(load.warmup, ParseTime("--warmup", a.warmup, Duration()));
  LOCKSTEP_ASSIGN_OR_RETURN(load.duration, ParseTime("--duration", a.duration, Milliseconds(1)));
  LOCKSTEP_ASSIGN_OR_RETURN(load.seed, ParseNumber<std::uint64_t>("--seed", a.seed, 0, UINT64_MAX));
  LOCKSTEP_ASSIGN_OR_RETURN(load.timeout, ParseTime("--timeout", a.timeout, Milliseconds(1)));
  LOCKSTEP_ASSIGN_OR_RETURN(series.max_age, ParseTime("--max-age", a.max_age, Milliseconds(1)));
  LOCKSTEP_ASSIGN_OR_RETURN(load.compact_every,
                            ParseTime("--compact-every", a.compact_every, Duration()));
  load.sessions = a.sessions;
  return series;
}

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
  app.add_flag("--fill", a->fill, "Put each key once before measuring. Required for reads.");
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
            "cost per operation.");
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
  AddOption(app, "--to", "leader|follower", &a->to,
            "Node that receives the load. Writes to a follower require --api etcd.");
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

absl::StatusOr<Command> MakeCompare(const CLI::App& app, const CompareArguments& a) {
  CompareCommand command{
      .scenarios = a.scenarios, .directory = a.directory, .html = a.html, .tls = a.tls};
  LOCKSTEP_ASSIGN_OR_RETURN(command.series, MakeSeries(app, a.series));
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
  LOCKSTEP_ASSIGN_OR_RETURN(command.to_follower, ParseChoice("--to", a.to, "leader", "follower"));
  if (command.to_follower && nodes < 2) {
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

LoadOptions Series::LoadFor(const Mix& mix, int concurrency) const {
  LoadOptions options = load;
  options.mix = mix;
  options.concurrency = concurrency;
  options.connections = connections.value_or(concurrency < 16 ? 1 : 10);
  return options;
}

LoadOptions Series::Fill() const {
  LoadOptions options = LoadFor(Mix{{{Operation::kPut, 100}}}, 256);
  options.space.distribution = Distribution::kSequential;
  options.requests = options.space.keys;
  options.rate = 0;
  options.compact_every = {};
  return options;
}

LoadOptions Series::BatchedFill() const {
  constexpr std::uint64_t kBytesPerPut = 512 << 10;
  constexpr int kConcurrency = 16;  // keeps the data in flight to a few megabytes
  LoadOptions options = Fill();
  const std::uint64_t pair = options.space.key_size + options.space.largest_value();
  options.keys_per_put = std::clamp<std::uint64_t>(kBytesPerPut / pair, 1,
                                                   std::min(kKeysPerPutMax, options.space.keys));
  options.concurrency = kConcurrency;
  return options;
}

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
