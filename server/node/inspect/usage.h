// Summarizes the space that keys take: the largest prefixes and keys of a running store, or of a snapshot file.

#ifndef LOCKSTEP_SERVER_NODE_INSPECT_USAGE_H_
#define LOCKSTEP_SERVER_NODE_INSPECT_USAGE_H_

#include <bitset>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "core/kv/mvcc/history.h"
#include "net/proto/inspect.pb.h"
#include "server/node/etcd_files/bolt_reader.h"

namespace lockstep::server {

inline constexpr std::string_view kDefaultSeparators = "/:";
inline constexpr std::uint32_t kUsageLimitMax = 1000;

// The counters of v1::Usage.
struct UsageCounts {
  // Adds a version of one key, newest first. `version` is 0 for a tombstone.
  void AddOlder(std::uint64_t version, std::uint64_t size);
  UsageCounts& operator+=(const UsageCounts& other);
  std::uint64_t bytes() const { return live_bytes + history_bytes; }

  std::uint64_t keys = 0;
  std::uint64_t live_bytes = 0;
  std::uint64_t history_versions = 0;
  std::uint64_t history_bytes = 0;
  std::uint64_t writes = 0;
};

// Its memory does not depend on the number of keys.
class UsageSummary {
 public:
  explicit UsageSummary(const v1::UsageRequest& request);

  // REQUIRES: keys ascend, and have the request's prefix.
  void Add(std::string_view key, const UsageCounts& counts);
  // Sets the total and the three lists. Call it once.
  void Finish(v1::UsageResponse* response);
  // Estimates the memory of the lists, also once they are in the response.
  std::uint64_t bytes() const;

 private:
  using Rank = std::pair<std::uint64_t, std::uint64_t>;
  using Ranking = std::multimap<Rank, v1::Usage, std::greater<>>;
  struct OpenPrefix {
    std::size_t length = 0;
    UsageCounts counts = {};
    std::uint64_t last_child_bytes = 0;
  };

  void Offer(Ranking& ranking, Rank rank, std::string_view name, const UsageCounts& counts) const;
  void ClosePrefixesLongerThan(std::size_t length);

  const std::size_t limit_;
  const bool by_keys_;
  std::bitset<256> separators_;
  std::string last_key_;
  std::size_t longest_name_ = 0;
  std::vector<OpenPrefix> open_;  // the prefixes of last_key_, from the request's to the longest
  Ranking prefixes_;
  Ranking largest_;
  Ranking most_rewritten_;
};

// Scans a running store's index in steps, between which the store may change or be replaced. Reads no value.
class UsageScan {
 public:
  explicit UsageScan(const v1::UsageRequest& request)
      : prefix_(request.prefix()), summary_(request), key_(prefix_) {}

  // Visits about `units` keys and versions, and more if keys were added since the last step, so that writers cannot
  // outrun the scan. Returns the result after the last step. `revision` is the store's.
  std::optional<v1::UsageResponse> Step(const kv::History& history, Revision revision,
                                        std::uint64_t units);
  // Estimates the memory that it keeps between steps, and that of its result.
  std::uint64_t bytes() const { return summary_.bytes() + key_.capacity(); }

 private:
  // Returns false if it runs out of time before the key's oldest version.
  bool CountVersions(const kv::History& history, const kv::Key& key, kv::Work& work);

  const std::string prefix_;
  UsageSummary summary_;
  v1::UsageResponse response_;
  std::size_t keys_created_ = 0;  // at the last step
  // The scan resumes with this key, at or below this revision if it is not 0. `counts_` has its newer versions.
  std::string key_;
  Revision resume_;
  UsageCounts counts_;
};

// Summarizes a snapshot or a database of etcd. It holds all keys with the prefix in memory, but no values.
absl::StatusOr<v1::UsageResponse> UsageOfSnapshot(const bolt::Reader& reader,
                                                  const v1::UsageRequest& request);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_INSPECT_USAGE_H_
