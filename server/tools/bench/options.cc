#include "server/tools/bench/options.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <charconv>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <system_error>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "core/base/parsing.h"
#include "core/types.h"
#include "server/tools/bench/scenarios.h"

namespace lockstep::server::bench {
namespace {

inline absl::Status Invalid(const std::string& text) { return absl::InvalidArgumentError(text); }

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

// Reads the text of a flag into `*into`.
template <class T>
absl::Status Take(absl::StatusOr<T> parsed, T* into) {
  if (!parsed.ok()) {
    return parsed.status();
  }
  *into = *std::move(parsed);
  return absl::OkStatus();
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
  std::set<std::string> given;  // of the flags whose default depends on --op
};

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

SeriesArguments WithDefaultsOfKubernetes(SeriesArguments a) {
  // The first compaction comes after two intervals; the measurement begins 30 s later.
  for (const auto& [flag, field, value] :
       {std::tuple("--value-size", &a.value_size, "4000-20000"),
        std::tuple("--values", &a.values, "pods"),
        std::tuple("--compact-every", &a.compact_every, "5s"),
        std::tuple("--warmup", &a.warmup, "40s"), std::tuple("--duration", &a.duration, "20s"),
        std::tuple("--concurrency", &a.concurrency, "64")}) {
    if (!a.given.contains(flag)) {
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
    const absl::StatusOr<int> percent =
        alone ? 100 : ParseNumber("--op: percentage", split.second, 1, 100);
    if (!percent.ok()) {
      return percent.status();
    }
    sum += *percent;
    mix.parts.push_back({static_cast<Operation>(name - kOperationNames.begin()), *percent});
  }
  if (sum != 100) {
    return Invalid(absl::StrCat("--op: the percentages of '", text, "' add up to ", sum));
  }
  if (mix.Has(Operation::kWatch) && mix.parts.size() > 1) {
    return Invalid("--op: watch cannot be part of a mix");
  }
  return mix;
}

// "1,100,10000".
absl::Status TakeNumbers(const std::string& flag, const std::string& text, std::uint64_t max,
                         std::vector<std::uint64_t>* numbers) {
  absl::Status status;
  for (const absl::string_view part : absl::StrSplit(text, ',')) {
    status.Update(Take(ParseNumber<std::uint64_t>(flag, std::string(part), 1, max),
                       &numbers->emplace_back()));
  }
  return status;
}

// Checks that the key space and the flags suit the operations.
absl::Status CheckMixes(const SeriesArguments& a, const KeySpace& space,
                        const std::vector<Mix>& mixes) {
  const auto has = [&mixes](Operation operation) {
    return std::any_of(mixes.begin(), mixes.end(),
                       [operation](const Mix& mix) { return mix.Has(operation); });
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
  if (mixes.size() > 1 &&
      std::any_of(mixes.begin(), mixes.end(), [](const Mix& mix) { return mix.is_kubernetes; })) {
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
  std::vector<std::uint64_t> range_keys;
  std::vector<std::uint64_t> watchers;
  absl::Status status =
      TakeNumbers("--range-keys", a.range_keys.value_or(kDefaultRangeKeys), kKeysMax, &range_keys);
  status.Update(
      TakeNumbers("--watchers", a.watchers.value_or(kDefaultWatchers), kWatchersMax, &watchers));
  for (const absl::string_view part : absl::StrSplit(a.operations, ',')) {
    Mix mix;
    status.Update(Take(ParseMix(std::string(part)), &mix));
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
  status.Update(CheckMixes(a, space, *mixes));
  return status;
}

absl::Status ParseKeySpace(const SeriesArguments& a, KeySpace* space) {
  absl::Status status =
      Take(ParseNumber<std::uint64_t>("--keys", a.keys, 1, kKeysMax), &space->keys);
  status.Update(Take(ParseNumber<std::size_t>("--key-size", a.key_size, kKeySizeMin, 65536),
                     &space->key_size));
  const std::size_t dash = a.value_size.find('-', 1);
  status.Update(
      Take(ParseNumber<std::size_t>("--value-size", a.value_size.substr(0, dash), 1, 1 << 30),
           &space->value_size));
  if (dash != std::string::npos) {
    status.Update(Take(ParseNumber<std::size_t>("--value-size", a.value_size.substr(dash + 1),
                                                space->value_size, 1 << 30),
                       &space->value_size_max));
  }
  space->has_pods = a.values == "pods";
  if (!space->has_pods && a.values != "random") {
    status.Update(Invalid(absl::StrCat("--values: '", a.values, "' is neither random nor pods")));
  }
  if (a.distribution == "zipf") {
    space->distribution = Distribution::kZipf;
  } else if (a.distribution == "sequential") {
    space->distribution = Distribution::kSequential;
  } else if (a.distribution != "uniform") {
    status.Update(Invalid(absl::StrCat("--distribution: '", a.distribution,
                                       "' is not one of uniform, zipf, sequential")));
  }
  return status;
}

absl::StatusOr<Duration> ParseTime(const std::string& flag, const std::string& text, Duration min) {
  const std::optional<Duration> time = ParseDuration(text, Seconds(1));
  if (!time || *time < min || *time > Seconds(86'400)) {
    return Invalid(absl::StrCat(flag, ": '", text, "' is not a duration such as 500ms or 10s"));
  }
  return *time;
}

void AddSeriesFlags(CLI::App& app, SeriesArguments* a) {
  const auto note = [a](const char* flag) {
    return [a, flag](const std::string&) { a->given.insert(flag); };
  };
  app.add_option(
         "--op", a->operations,
         "Workloads to measure in turn: put, get (linearizable), get-lease, get-serializable, "
         "get-bounded, cas (a transaction that puts if the key is unchanged), or a mix such as "
         "get:80+put:20. With --api etcd also range; txn (cas with any key, as Kubernetes updates "
         "objects); watch (from a put to the event at each watcher); lease (grant, then revoke); "
         "keep-alive; list (the next page of 100 keys); kubernetes (updates of pods and node "
         "leases, gets and lists, with three watchers: --values pods --value-size 4000-20000 "
         "--compact-every 5s --warmup 40s --duration 20s --concurrency 64, unless given).")
      ->type_name("OP,...")
      ->default_str(a->operations);
  app.add_option("--concurrency", a->concurrency,
                 "Numbers of requests in flight, measured in turn. With --rate: the maximum.")
      ->type_name("N,...")
      ->each(note("--concurrency"))
      ->default_str(a->concurrency);
  app.add_option("--range-keys", a->range_keys,
                 absl::StrCat("Numbers of keys in a range, measured in turn. Default: ",
                              kDefaultRangeKeys, "."))
      ->type_name("N,...");
  app.add_option("--watchers", a->watchers,
                 absl::StrCat("Numbers of watchers on all keys, measured in turn. Default: ",
                              kDefaultWatchers, "."))
      ->type_name("N,...");
  app.add_option("--leases", a->leases,
                 absl::StrCat("Number of leases to keep alive. Default: ", kDefaultLeases, "."))
      ->type_name("N");
  app.add_option("--connections", a->connections,
                 "Number of connections. Default: 1 if --concurrency is below 16, else 10.")
      ->type_name("N");
  app.add_option("--rate", a->rate,
                 "Requests per second, sent open-loop; latency counts from when each was due. 0: "
                 "closed-loop, each request follows a response.")
      ->type_name("N")
      ->default_str(a->rate);
  app.add_option("--keys", a->keys, "Number of keys.")->type_name("N")->default_str(a->keys);
  app.add_option("--key-size", a->key_size, "Size of a key.")
      ->type_name("BYTES")
      ->default_str(a->key_size);
  app.add_option("--value-size", a->value_size,
                 "Size of a value, or a range of sizes. Every put has a new value.")
      ->type_name("BYTES[-BYTES]")
      ->each(note("--value-size"))
      ->default_str(a->value_size);
  app.add_option("--values", a->values,
                 "Kind of values: random bytes, or objects that compress about 4 to 1.")
      ->type_name("random|pods")
      ->each(note("--values"))
      ->default_str(a->values);
  app.add_option("--compact-every", a->compact_every,
                 "Interval of compactions, each up to the revision at the previous one. Requires "
                 "--api etcd. 0: never.")
      ->type_name("TIME")
      ->each(note("--compact-every"))
      ->default_str(a->compact_every);
  app.add_option("--distribution", a->distribution, "Distribution of the requested keys.")
      ->type_name("uniform|zipf|sequential")
      ->default_str(a->distribution);
  app.add_option("--warmup", a->warmup, "Duration of unmeasured load before each measurement.")
      ->type_name("TIME")
      ->each(note("--warmup"))
      ->default_str(a->warmup);
  app.add_option("--duration", a->duration,
                 "Duration of each measurement, extended until the first response.")
      ->type_name("TIME")
      ->each(note("--duration"))
      ->default_str(a->duration);
  app.add_option("--seed", a->seed, "Seed for random keys, values and mixes.")
      ->type_name("N")
      ->default_str(a->seed);
  app.add_option("--timeout", a->timeout, "Timeout for connecting and for each response.")
      ->type_name("TIME")
      ->default_str(a->timeout);
  app.add_option("--max-age", a->max_age, "Maximum staleness of get-bounded reads.")
      ->type_name("TIME")
      ->default_str(a->max_age);
  app.add_flag("--sessions", a->sessions,
               "Write in sessions, one per connection, as Lockstep's C++ client does. Not "
               "available with etcd.");
}

absl::StatusOr<Series> MakeSeries(const SeriesArguments& arguments) {
  const SeriesArguments a =
      arguments.operations == kKubernetes ? WithDefaultsOfKubernetes(arguments) : arguments;
  Series series;
  LoadOptions& load = series.load;
  absl::Status status = ParseKeySpace(a, &load.space);
  status.Update(ParseMixes(a, load.space, &series.mixes));
  for (const absl::string_view part : absl::StrSplit(a.concurrency, ',')) {
    status.Update(Take(ParseNumber("--concurrency", std::string(part), 1, kConcurrencyMax),
                       &series.concurrencies.emplace_back()));
  }
  if (a.connections) {
    status.Update(Take(ParseNumber("--connections", *a.connections, 1, 10'000),
                       &series.connections.emplace()));
  }
  int rate = 0;
  status.Update(Take(ParseNumber("--rate", a.rate, 0, 100'000'000), &rate));
  load.rate = rate;
  status.Update(
      Take(ParseNumber<std::uint64_t>("--leases", a.leases.value_or(kDefaultLeases), 1, kLeasesMax),
           &load.leases));
  status.Update(Take(ParseTime("--warmup", a.warmup, Duration()), &load.warmup));
  status.Update(Take(ParseTime("--duration", a.duration, Milliseconds(1)), &load.duration));
  status.Update(Take(ParseNumber<std::uint64_t>("--seed", a.seed, 0, UINT64_MAX), &load.seed));
  status.Update(Take(ParseTime("--timeout", a.timeout, Milliseconds(1)), &load.timeout));
  status.Update(Take(ParseTime("--max-age", a.max_age, Milliseconds(1)), &series.max_age));
  status.Update(
      Take(ParseTime("--compact-every", a.compact_every, Duration()), &load.compact_every));
  load.sessions = a.sessions;
  if (!status.ok()) {
    return status;
  }
  return series;
}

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
