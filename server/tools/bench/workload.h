// What a benchmark asks for, one request after the other: equal seeds give equal requests.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_WORKLOAD_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_WORKLOAD_H_

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "core/random.h"
#include "server/tools/bench/api.h"

namespace lockstep::server::bench {

enum class Distribution : std::uint8_t {
  kUniform,
  kZipf,        // the key of rank k is asked for in proportion to 1 / k^0.99, as YCSB has it
  kSequential,  // one after the other, and from the first again
};

struct KeySpace {
  std::uint64_t keys = 100'000;
  std::size_t key_size = 20;  // at least kKeySizeMin
  std::size_t value_size = 256;
  Distribution distribution = Distribution::kUniform;
  std::size_t value_size_max = 0;  // if more than value_size, sizes are uniform between the two
  bool has_pods = false;           // as values, and not random bytes

  std::size_t largest_value() const { return std::max(value_size, value_size_max); }
};
inline constexpr std::size_t kKeySizeMin = 12;  // for up to 16^11 keys
// That a transaction puts: neither store takes more.
inline constexpr std::uint64_t kKeysAtOnceMax = 128;

// Operations with the percentage of each; together 100.
struct Mix {
  struct Part {
    Operation operation;
    int percent;
  };
  std::vector<Part> parts;
  std::uint64_t range_keys = 0;  // that each kRange reads
  std::uint64_t watchers = 0;    // who hear of each kWatch
  // It is Kubernetes(): kCompareAndSet puts node leases, and API servers watch all keys.
  bool is_kubernetes = false;

  static Mix Kubernetes();

  bool Has(Operation operation) const;
  bool Writes() const;
  std::string ToString() const;
};

// Keys in a page of kList.
inline constexpr std::uint64_t kPageKeys = 100;

// The key with this number, of size `size`. Keys come in the order of their numbers.
std::string KeyOf(std::uint64_t number, std::size_t size);

// Ranks from 1 to `count`, by rejection-inversion (Hörmann and Derflinger 1996): without a table.
class Zipf {
 public:
  explicit Zipf(std::uint64_t count);
  std::uint64_t Draw(Random& random) const;

 private:
  const double count_;
  const double from_;
  const double to_;
  const double shortcut_;
};

class Workload {
 public:
  // `leases`: LoadOptions::leases.
  Workload(const KeySpace& space, Mix mix, std::uint64_t seed, std::uint64_t leases = 0);

  // Draws the operation, the key and a value that was never there before. The key of kCompareAndSet and
  // the lease of kLease are left to the caller.
  void Next(Request* request) { Next(1, request); }
  // A kPut is of so many keys at once, at most kKeysAtOnceMax.
  void Next(std::uint64_t keys, Request* request);

  // The store has reached this revision.
  void SawRevision(std::uint64_t revision) { revision_ = std::max(revision_, revision); }
  // As Kubernetes does, makes a kCompact up to the revision of the previous call. False if that would remove nothing.
  bool NextCompaction(Request* request);

  // A key that no other caller uses: `request` keeps it for itself.
  void SetOwnKey(std::uint64_t owner, Request* request) const;

 private:
  std::uint64_t NextKey();
  void NextPage(Request* request);
  void DrawValue(std::string* value);

  const KeySpace space_;
  const Mix mix_;
  const std::uint64_t leases_;
  Random random_;
  const Zipf zipf_;
  std::uint64_t next_ = 0;
  std::uint64_t next_lease_ = 0;
  std::uint64_t revision_ = 0;       // the highest seen
  std::uint64_t to_compact_ = 0;     // next time
  std::uint64_t compacted_ = 0;      // last time
  std::uint64_t list_revision_ = 0;  // of the list that is in progress
  std::uint64_t list_key_ = 0;       // its next page begins there
};

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_WORKLOAD_H_
