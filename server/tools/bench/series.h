// The series of loads that both subcommands measure, and the flags that describe it.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_SERIES_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_SERIES_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "core/types.h"
#include "server/tools/bench/load.h"

namespace CLI {
class App;
}  // namespace CLI

namespace lockstep::server::bench {

// Each mix of operations is measured with each concurrency.
struct Series {
  std::vector<Mix> mixes;
  std::vector<int> concurrencies;
  std::optional<int> connections;
  LoadOptions load;  // the options common to all measurements
  Duration max_age;  // the staleness bound of kGetBounded

  // Returns the options of one measurement. By default, a low concurrency uses one connection.
  LoadOptions LoadFor(const Mix& mix, int concurrency) const;
  // Both loads put each key once: Fill() with one request per key, BatchedFill() in large transactions,
  // unless the workload needs a revision for each key.
  LoadOptions Fill() const;
  LoadOptions BatchedFill() const;
};

// The unparsed flags that both subcommands share.
struct SeriesArguments {
  std::string operations = "put";
  std::string concurrency = "64";
  std::optional<std::string> connections;
  std::optional<std::string> range_keys;
  std::optional<std::string> watchers;
  std::optional<std::string> leases;
  std::optional<std::string> lease_ttl;
  std::optional<std::string> benchmark;
  std::optional<std::string> benchmark_flags;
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
  bool compact_history = false;
};

void AddSeriesFlags(CLI::App& app, SeriesArguments* a);
// REQUIRES: `app` has parsed the command line into `arguments`.
absl::StatusOr<Series> MakeSeries(const CLI::App& app, const SeriesArguments& arguments);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_SERIES_H_
