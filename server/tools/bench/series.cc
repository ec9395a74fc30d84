#include "server/tools/bench/series.h"

#include <algorithm>
#include <cstdint>
#include <tuple>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "server/tools/bench/child.h"
#include "server/tools/bench/flags.h"
#include "server/tools/bench/node_lease.h"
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

// Returns kNone if `name` is no preset.
Preset PresetNamed(const std::string& name) {
  const auto* const found = absl::c_find(kPresetNames, name);
  return found == kPresetNames.end() ? Preset::kNone
                                     : static_cast<Preset>(found - kPresetNames.begin());
}

SeriesArguments WithPresetDefaults(const CLI::App& app, SeriesArguments a) {
  const auto set_default = [&app](const char* flag, std::string& field, const char* value) {
    if (app.count(flag) == 0) {
      field = value;
    }
  };
  const Preset preset = PresetNamed(a.operations);
  if (preset == Preset::kKubernetes) {
    set_default("--value-size", a.value_size, "4000-20000");
    set_default("--values", a.values, "pods");
    // The first compaction comes after two intervals; the measurement begins 30 s later.
    set_default("--compact-every", a.compact_every, "5s");
    set_default("--warmup", a.warmup, "40s");
    set_default("--duration", a.duration, "20s");
    set_default("--concurrency", a.concurrency, "64");
  } else if (preset == Preset::kHeartbeats) {
    set_default("--keys", a.keys, "1000000");
    set_default("--distribution", a.distribution, "round-robin");
    set_default("--compact-every", a.compact_every, "5m");
    set_default("--concurrency", a.concurrency, "512");
  } else if (preset != Preset::kNone) {
    set_default("--concurrency", a.concurrency, "1");
  }
  return a;
}

// Parses one operation, or a mix such as "get:80+put:20".
absl::StatusOr<Mix> ParseMix(const std::string& text) {
  if (const Preset preset = PresetNamed(text); preset != Preset::kNone) {
    return Mix::Of(preset);
  }
  Mix mix;
  int sum = 0;
  for (const absl::string_view part : absl::StrSplit(text, '+')) {
    const std::pair<std::string, std::string> split = absl::StrSplit(part, absl::MaxSplits(':', 1));
    const auto* const end = kOperationNames.begin() + kSelectableOperations;
    const auto* const name = std::find(kOperationNames.begin(), end, split.first);
    if (name == end) {
      return Invalid(absl::StrCat("--op: '", split.first, "' is not one of ",
                                  absl::StrJoin(kOperationNames.begin(), end, ", "),
                                  absl::StrJoin(kPresetNames, ", ")));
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
  const Preset preset = PresetNamed(a.operations);
  const auto has = [&mixes](Operation operation) {
    return absl::c_any_of(mixes, [operation](const Mix& mix) { return mix.Has(operation); });
  };
  for (const auto& [flag, is_given, operation] :
       {std::tuple("--range-keys", a.range_keys.has_value(), Operation::kRange),
        std::tuple("--watchers", a.watchers && Mix::Of(preset).watchers == 0, Operation::kWatch),
        std::tuple("--leases", a.leases && preset != Preset::kIdle, Operation::kKeepAlive),
        std::tuple("--lease-ttl", a.lease_ttl.has_value(), Operation::kKeepAlive)}) {
    if (is_given && !has(operation)) {
      return Invalid(absl::StrCat(flag, " requires --op ", NameOf(operation)));
    }
  }
  for (const Mix& mix : mixes) {
    if (mix.range_keys > space.keys) {
      return Invalid(absl::StrCat("--range-keys: a range of ", mix.range_keys,
                                  " keys, and there are ", space.keys, " (--keys)"));
    }
    if (mix.preset != Preset::kNone && mix.preset != preset) {
      return Invalid(absl::StrCat("--op: ", mix.ToString(),
                                  " has defaults of its own, and must be the only operation"));
    }
  }
  if (a.compact_history &&
      absl::c_any_of(mixes, [](const Mix& mix) { return mix.parts.empty(); })) {
    return Invalid(absl::StrCat("--compact-history does not apply to --op ", a.operations));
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
  LOCKSTEP_ASSIGN_OR_RETURN(const auto range_keys,
                            ParseNumbers("--range-keys", a.range_keys.value_or(kDefaultRangeKeys),
                                         std::uint64_t{1}, kKeysMax));
  const std::uint64_t watchers_min = Mix::Of(PresetNamed(a.operations)).has_api_servers() ? 0 : 1;
  LOCKSTEP_ASSIGN_OR_RETURN(const auto watchers,
                            ParseNumbers("--watchers", a.watchers.value_or(kDefaultWatchers),
                                         watchers_min, kWatchersMax));
  for (const absl::string_view part : absl::StrSplit(a.operations, ',')) {
    LOCKSTEP_ASSIGN_OR_RETURN(Mix mix, ParseMix(std::string(part)));
    if (mix.Has(Operation::kRange)) {
      for (const std::uint64_t keys : range_keys) {
        mixes->push_back({.parts = mix.parts, .range_keys = keys});
      }
    } else if (mix.Has(Operation::kWatch) || (mix.preset != Preset::kNone && a.watchers)) {
      for (const std::uint64_t number : watchers) {
        mixes->push_back({.parts = mix.parts, .watchers = number, .preset = mix.preset});
      }
    } else {
      mixes->push_back(std::move(mix));
    }
  }
  return CheckMixes(a, space, *mixes);
}

absl::StatusOr<std::vector<std::string>> ParseBenchmarkCommand(const SeriesArguments& a) {
  if (PresetNamed(a.operations) != Preset::kEtcdBenchmark) {
    if (a.benchmark || a.benchmark_flags) {
      return Invalid("--benchmark and --benchmark-flags require --op benchmark");
    }
    return std::vector<std::string>();
  }
  if (!a.benchmark_flags) {
    return Invalid("--op benchmark requires --benchmark-flags");
  }
  std::vector<std::string> command = absl::StrSplit(*a.benchmark_flags, ' ', absl::SkipEmpty());
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string program,
                            FindProgram(a.benchmark.value_or("benchmark")));
  command.insert(command.begin(), program);
  return command;
}

absl::Status UseNodeLeases(const CLI::App& app, KeySpace* space) {
  for (const char* const flag : {"--key-size", "--value-size", "--values"}) {
    if (app.count(flag) != 0) {
      return Invalid(absl::StrCat(flag, " does not apply to --op heartbeats"));
    }
  }
  space->key_size = NodeLeaseKeySize();
  space->value_size = NodeLeaseSize();
  space->objects = Objects::kNodeLeases;
  return absl::OkStatus();
}

absl::Status ParseKeySpace(const CLI::App& app, const SeriesArguments& a, KeySpace* space) {
  LOCKSTEP_ASSIGN_OR_RETURN(space->keys, ParseNumber<std::uint64_t>("--keys", a.keys, 1, kKeysMax));
  if (a.distribution == "zipf") {
    space->distribution = Distribution::kZipf;
  } else if (a.distribution == "sequential") {
    space->distribution = Distribution::kSequential;
  } else if (a.distribution == "round-robin") {
    space->distribution = Distribution::kRoundRobin;
  } else if (a.distribution != "uniform") {
    return Invalid(absl::StrCat("--distribution: '", a.distribution,
                                "' is not one of uniform, zipf, sequential, round-robin"));
  }
  if (PresetNamed(a.operations) == Preset::kHeartbeats) {
    return UseNodeLeases(app, space);
  }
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
  LOCKSTEP_ASSIGN_OR_RETURN(const bool has_pods,
                            ParseChoice("--values", a.values, "random", "pods"));
  space->objects = has_pods ? Objects::kPods : Objects::kRandom;
  return absl::OkStatus();
}

}  // namespace

void AddSeriesFlags(CLI::App& app, SeriesArguments* a) {
  AddOption(
      app, "--op", "OP,...", &a->operations,
      "Workloads to measure in turn: put, get (linearizable), get-lease, get-serializable, "
      "get-bounded, cas (a transaction that puts if the key is unchanged), or a mix such as "
      "get:80+put:20. With --api etcd also range; txn (cas with any key, as Kubernetes updates "
      "objects); watch (from a put to the event at each watcher); lease (grant, then revoke); "
      "keep-alive; list (the next page of 100 keys); kubernetes (updates of pods and node "
      "leases, gets and lists, with three watchers: --values pods --value-size 4000-20000 "
      "--compact-every 5s --warmup 40s --duration 20s --concurrency 64, unless given); "
      "heartbeats (txn on the Lease object of each Kubernetes node in turn, with three watchers: "
      "--keys 1000000 --distribution round-robin --compact-every 5m --concurrency 512, unless "
      "given); idle (no requests, with --leases granted; each second is an operation); "
      "resume-watches (watches of quiet prefixes that start where the fill began; each is an "
      "operation); benchmark (etcd's own tool).");
  AddOption(app, "--concurrency", "N,...", &a->concurrency,
            "Numbers of requests in flight, measured in turn. With --rate: the maximum.");
  AddOption(app, "--range-keys", "N,...", &a->range_keys,
            absl::StrCat(
                "Numbers of keys in a range, measured in turn. Default: ", kDefaultRangeKeys, "."));
  AddOption(
      app, "--watchers", "N,...", &a->watchers,
      absl::StrCat("Numbers of watchers on all keys, measured in turn. Default: ", kDefaultWatchers,
                   "; for kubernetes and heartbeats, 3; for resume-watches, 1000."));
  AddOption(app, "--leases", "N", &a->leases,
            absl::StrCat("Number of leases to keep alive. Default: ", kDefaultLeases, "."));
  AddOption(app, "--lease-ttl", "TIME", &a->lease_ttl,
            "TTL of the leases to keep alive, in whole seconds. Default: 1h.");
  AddOption(
      app, "--benchmark", "PATH", &a->benchmark,
      "Path to etcd's benchmark tool, for --op benchmark. It gets --concurrency as --clients, and "
      "--connections as --conns. Default: the one in PATH.");
  AddOption(app, "--benchmark-flags", "TEXT", &a->benchmark_flags,
            "Command and flags for that tool, such as 'put --total 100000'.");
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
  app.add_flag(
         "--compact-history", a->compact_history,
         "Instead of periodic compactions, start the measurement with one of all earlier history, "
         "and extend it until the response. compare does so in its last round. Requires --api "
         "etcd.")
      ->excludes("--compact-every");
  AddOption(app, "--distribution", "uniform|zipf|sequential|round-robin", &a->distribution,
            "Distribution of the requested keys. round-robin takes each in turn, in a scattered "
            "order. With sequential, leases are also renewed in turn.");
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
  const SeriesArguments a = WithPresetDefaults(app, arguments);
  Series series;
  LoadOptions& load = series.load;
  LOCKSTEP_RETURN_IF_ERROR(ParseKeySpace(app, a, &load.space));
  LOCKSTEP_RETURN_IF_ERROR(ParseMixes(a, load.space, &series.mixes));
  LOCKSTEP_ASSIGN_OR_RETURN(series.concurrencies,
                            ParseNumbers("--concurrency", a.concurrency, 1, kConcurrencyMax));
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
  if (a.lease_ttl) {
    LOCKSTEP_ASSIGN_OR_RETURN(load.lease_ttl, ParseTime("--lease-ttl", *a.lease_ttl, Seconds(1)));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(load.benchmark_command, ParseBenchmarkCommand(a));
  load.compacts_history = a.compact_history;
  load.compact_every = a.compact_history ? Duration() : load.compact_every;
  load.sessions = a.sessions;
  return series;
}

LoadOptions Series::LoadFor(const Mix& mix, int concurrency) const {
  LoadOptions options = load;
  options.mix = mix;
  options.concurrency = concurrency;
  options.connections = connections.value_or(concurrency < 16 ? 1 : 10);
  return options;
}

LoadOptions Series::Fill() const {
  LoadOptions options = LoadFor(Mix{{{Operation::kPut, 100}}}, 256);
  // In a steady state, values were last written in the order in which they are updated.
  if (options.space.distribution != Distribution::kRoundRobin) {
    options.space.distribution = Distribution::kSequential;
  }
  options.requests = options.space.keys;
  options.rate = 0;
  options.compact_every = {};
  options.compacts_history = false;
  return options;
}

LoadOptions Series::BatchedFill() const {
  constexpr std::uint64_t kBytesPerPut = 512 << 10;
  constexpr int kConcurrency = 16;  // keeps the data in flight to a few megabytes
  LoadOptions options = Fill();
  if (!mixes.empty() && mixes.front().preset == Preset::kResumeWatches) {
    return options;
  }
  const std::uint64_t pair = options.space.key_size + options.space.largest_value();
  options.keys_per_put = std::clamp<std::uint64_t>(kBytesPerPut / pair, 1,
                                                   std::min(kKeysPerPutMax, options.space.keys));
  options.concurrency = kConcurrency;
  return options;
}

}  // namespace lockstep::server::bench
