// Loads a store from one thread and measures how it answers.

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

struct LoadOptions {
  Mix mix;
  KeySpace space;
  std::uint64_t seed = 1;
  // As many requests wait for their answer. With a rate: at most so many.
  int concurrency = 64;
  int connections = 10;
  // Requests a second, sent whether or not earlier ones were answered. 0: the next one follows an
  // answer.
  double rate = 0;
  Duration warmup = Seconds(1);
  // Of the measurement. It takes longer if the first answer does.
  Duration duration = Seconds(4);
  // Not 0: so many requests instead of a duration, and no warm-up.
  std::uint64_t requests = 0;
  // With `requests`, and kPut alone: keys that each puts, at most kKeysAtOnceMax. Each counts as one.
  std::uint64_t keys_at_once = 1;
  // That kKeepAlive renews. kGrant gives them numbers that are always the same; 0: the server does.
  std::uint64_t leases = 10'000;
  Duration compact_every;          // through etcd's API; 0: never
  Duration timeout = Seconds(10);  // for one answer, and to connect
  bool sessions = false;           // writes belong to sessions, one for each connection
  // Called a few times a second, with how much of the time is over, in percent.
  std::function<void(int)> progress;
};

struct LoadResult {
  double seconds = 0;
  // Answered as they should in that time; of kWatch, events that were heard.
  std::uint64_t operations = 0;
  std::array<Histogram, kOperations> latencies;  // ns; of kWatch, from a put to each event
  // Everything else, by reason. None: the measurement is good.
  std::map<std::string, std::uint64_t> errors;
  // With a rate: requests that were due, but had to wait for so long that they were never sent.
  std::uint64_t unsent = 0;
  std::uint64_t events = 0;       // that the watches of Mix::Kubernetes() got in that time
  std::uint64_t compactions = 0;  // that were done since the warm-up began
  Usage usage;

  double rate() const { return seconds > 0 ? static_cast<double>(operations) / seconds : 0; }
  Histogram AllLatencies() const;
};

// Prepares what the operations need but for the keys: the leases to renew, the watches, and what is known of
// the keys. The connections go to `addresses` in turn. Unavailable: one of them was refused or lost.
// NotFound: a key is missing that must be known. Cancelled: CheckInterrupted().
absl::StatusOr<LoadResult> RunLoad(Api& api, const std::vector<Address>& addresses,
                                   const LoadOptions& options,
                                   const std::vector<ServerProcess>& servers);

// Grants `options.requests` leases of an hour, but for those that are there by their numbers.
absl::Status GrantLeases(Api& api, const std::vector<Address>& addresses, LoadOptions options);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_LOAD_H_
