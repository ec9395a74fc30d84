#include "server/tools/bench/series_flags.h"

#include <algorithm>
#include <cstdint>
#include <tuple>
#include <vector>

#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "core/base/parsing.h"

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

}  // namespace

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

}  // namespace lockstep::server::bench
