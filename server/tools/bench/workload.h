// Generates the requests of a benchmark, and checks the responses. Equal seeds give equal requests.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_WORKLOAD_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_WORKLOAD_H_

#include <algorithm>
#include <array>
#include <cstdint>
#include <string>
#include <vector>

#include "core/random.h"
#include "server/tools/bench/api.h"

namespace lockstep::server::bench {

enum class Distribution : std::uint8_t {
  kUniform,
  kZipf,        // the key of rank k has the weight 1 / k^0.99, as in YCSB
  kSequential,  // in order, wrapping around
  kRoundRobin,  // each key in turn, in an order unrelated to that of the keys
};

enum class Objects : std::uint8_t {
  kRandom,
  kPods,        // values resemble Kubernetes pods
  kNodeLeases,  // keys and values are those of node_lease.h, and have its sizes
};

struct KeySpace {
  std::uint64_t keys = 100'000;
  std::size_t key_size = 20;  // at least kKeySizeMin
  std::size_t value_size = 256;
  Distribution distribution = Distribution::kUniform;
  std::size_t value_size_max = 0;  // if more than value_size, sizes are uniform between the two
  Objects objects = Objects::kRandom;

  std::size_t largest_value() const { return std::max(value_size, value_size_max); }
  // Returns or sets the key with this number. Keys sort by their numbers.
  std::string Key(std::uint64_t number) const;
  void SetKey(std::uint64_t number, std::string* key) const;
};
inline constexpr std::size_t kKeySizeMin = 12;  // for up to 16^11 keys
// Neither store accepts more puts in one transaction.
inline constexpr std::uint64_t kKeysPerPutMax = 128;

// The workloads that are more than a mix of operations.
enum class Preset : std::uint8_t {
  kNone,
  kKubernetes,  // kCompareAndSet puts node leases
  kHeartbeats,
  // RunLoad() does not run the following, which have no Mix::parts.
  kIdle,
  kResumeWatches,
  kEtcdBenchmark,
};
inline constexpr std::array<const char*, 6> kPresetNames = {"",     "kubernetes",     "heartbeats",
                                                            "idle", "resume-watches", "benchmark"};

// Operations with percentages that add up to 100.
struct Mix {
  struct Part {
    Operation operation;
    int percent;
  };
  std::vector<Part> parts;
  std::uint64_t range_keys = 0;  // keys per kRange
  std::uint64_t watchers = 0;    // each watches all keys, except with kResumeWatches
  Preset preset = Preset::kNone;

  static Mix Of(Preset preset);

  // Whether the watchers are those of Kubernetes' API servers, which also receive previous values.
  bool has_api_servers() const {
    return preset == Preset::kKubernetes || preset == Preset::kHeartbeats;
  }

  bool Has(Operation operation) const;
  bool Writes() const;
  std::string ToString() const;
};

// Keys in a page of kList.
inline constexpr std::uint64_t kPageKeys = 100;

// Samples ranks from 1 to `count` without a table, by rejection-inversion (Hörmann and Derflinger 1996).
class Zipf {
 public:
  explicit Zipf(std::uint64_t count);
  std::uint64_t Sample(Random& random) const;

 private:
  const double count_;
  const double from_;
  const double to_;
  const double shortcut_;  // a sample this close to its rank is accepted without the full test
};

class Workload {
 public:
  // kGrant, kKeepAlive and kRevoke use `leases` fixed IDs. With 0, kGrant lets the server choose.
  Workload(const KeySpace& space, Mix mix, std::uint64_t seed, std::uint64_t leases = 0);

  // Generates the operation, the key and a new value. The caller sets the key of kCompareAndSet and the lease of
  // kLease.
  void Next(Request* request) { Next(1, request); }
  // As above, but a kPut writes `keys` keys, at most kKeysPerPutMax.
  void Next(std::uint64_t keys, Request* request);

  // Continues Distribution::kRoundRobin after this key.
  void ResumeAfter(std::uint64_t key_number) { next_ = key_number; }

  // Records a revision that the store has reached.
  void SawRevision(std::uint64_t revision) { revision_ = std::max(revision_, revision); }
  // Generates a kCompact up to the revision at the previous call, like Kubernetes. False if it would remove nothing.
  bool NextCompaction(Request* request);

  // Sets the key of `request` to one that only the client `owner` uses.
  void SetPrivateKey(std::uint64_t owner, Request* request) const;

 private:
  std::uint64_t NextKey();
  void NextPage(Request* request);
  void GenerateValue(std::uint64_t key_number, std::string* value);

  const KeySpace space_;
  const Mix mix_;
  const std::uint64_t leases_;
  Random random_;
  const Zipf zipf_;
  const std::uint64_t stride_;  // of kRoundRobin
  std::uint64_t next_ = 0;
  std::uint64_t next_lease_ = 0;
  std::uint64_t revision_ = 0;       // the highest seen
  std::uint64_t to_compact_ = 0;     // the next compaction's revision
  std::uint64_t compacted_ = 0;      // the last compaction's revision
  std::uint64_t list_revision_ = 0;  // the revision of the list in progress
  std::uint64_t list_key_ = 0;       // the first key of its next page
};

// One logical client: it sends one request at a time, and keeps the revision or lease that its next request needs.
class Client {
 public:
  // `number` must be unique. All clients share `workload` and `revisions`, which must outlive them. `revisions` holds
  // the last seen mod revision of each key, for kTxn.
  Client(std::uint64_t number, Workload* workload, std::vector<std::uint64_t>* revisions)
      : number_(number), workload_(*workload), revisions_(*revisions) {}

  // Generates the next request. A kPut writes `keys` keys.
  void Next(std::uint64_t keys, Request* request);

  // Checks the response of the finished `call`, and updates the client's state. Returns the error, or "".
  std::string CheckCall(const Request& request, const rpc::ClientCall& call, Api& api);

 private:
  std::string CheckResponse(const Request& request, const Response& response);

  const std::uint64_t number_;
  Workload& workload_;
  std::vector<std::uint64_t>& revisions_;
  bool knows_revision_ = false;  // whether revision_ is that of the private key
  std::uint64_t revision_ = 0;
  std::uint64_t lease_ = 0;  // granted by kLease, and not yet revoked
};

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_WORKLOAD_H_
