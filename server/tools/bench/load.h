// A single-threaded load generator that measures throughput and latency.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_LOAD_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_LOAD_H_

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "core/types.h"
#include "server/node/base/address.h"
#include "server/tools/bench/api.h"
#include "server/tools/bench/histogram.h"
#include "server/tools/bench/usage.h"
#include "server/tools/bench/workload.h"

namespace lockstep::server::bench {

inline constexpr Duration kDefaultLeaseTtl = Seconds(3600);

struct LoadOptions {
  Mix mix;         // the operations and their percentages
  KeySpace space;  // the number and sizes of keys and values
  std::uint64_t seed = 1;
  // The number of requests in flight; with a rate, the maximum.
  int concurrency = 64;
  int connections = 10;
  // Requests per second, sent open-loop. 0: closed loop, in which each request follows a response.
  double rate = 0;
  Duration warmup = Seconds(1);
  // The measurement is extended until the first response.
  Duration duration = Seconds(4);
  // If not 0, the load ends after this number of requests, and `warmup` and `duration` do not apply.
  std::uint64_t requests = 0;
  // The batch size for a load of only kPut with `requests`, at most kKeysPerPutMax. Each key counts as one request.
  std::uint64_t keys_per_put = 1;
  // The number of leases that kKeepAlive renews. kGrant gives them fixed IDs; with 0, the server chooses IDs.
  std::uint64_t leases = 10'000;
  // Leases with a shorter TTL than the default are revoked after the load, so that none expires during a later one.
  Duration lease_ttl = kDefaultLeaseTtl;
  // The measurement starts with a compaction of all history from before the warm-up, and is extended until its
  // response. REQUIRES: compact_every is 0.
  bool compacts_history = false;
  // Preset::kEtcdBenchmark: the program and its arguments.
  std::vector<std::string> benchmark_command;
  Duration compact_every;          // through etcd's API; 0: never
  Duration timeout = Seconds(10);  // for each response, and to connect
  bool sessions = false;           // writes belong to sessions, one for each connection
  // Called a few times a second with the percentage completed.
  std::function<void(int)> progress;
};

struct LoadResult {
  double seconds = 0;
  // Successful requests within `seconds`; for kWatch, received events.
  std::uint64_t operations = 0;
  std::array<Histogram, kOperations> latencies;  // ns; for kWatch, from a put to each event
  // Counts failed requests by error text.
  std::map<std::string, std::uint64_t> errors;
  // With a rate: requests that were due, but were never sent because of the concurrency limit.
  std::uint64_t unsent = 0;
  std::uint64_t events = 0;       // received by the watchers of API servers
  double watch_lag_seconds = 0;   // from the last response until those watchers had all changes
  std::uint64_t compactions = 0;  // including those of the warm-up
  Usage usage;                    // CPU time, memory and disk writes

  double rate() const { return seconds > 0 ? static_cast<double>(operations) / seconds : 0; }
  double PerOperation(double total) const {
    return operations == 0 ? 0 : total / static_cast<double>(operations);
  }
  Histogram AllLatencies() const;
};

// Runs one measurement, with connections spread round-robin over `addresses`. First grants leases, opens watches and
// lists revisions as the mix requires, but does not fill the keys. Returns Unavailable if a connection is refused or
// lost, NotFound if kTxn lacks a key, and Cancelled after an interrupt.
absl::StatusOr<LoadResult> RunLoad(Api& api, const std::vector<Address>& addresses,
                                   const LoadOptions& options,
                                   const std::vector<ServerProcess>& servers);

// Grants `count` leases. A lease whose ID already exists is no error.
absl::Status GrantLeases(Api& api, const std::vector<Address>& addresses, std::uint64_t count,
                         const LoadOptions& options);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_LOAD_H_
