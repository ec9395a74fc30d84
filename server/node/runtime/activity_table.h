// Counts a node's recent requests and its open watches by kind, client host, user and key, in bounded memory.
//
// Each window starts with an empty table. As it fills, new rows get ever shorter prefixes in place of keys, and finally
// no client. So no request is lost, and frequent keys and clients, which tend to come first, have rows of their own.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_ACTIVITY_TABLE_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_ACTIVITY_TABLE_H_

#include <array>
#include <bitset>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <list>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "core/kv/mvcc/key_index.h"
#include "net/environment.h"
#include "server/node/runtime/request_trace.h"

namespace lockstep::v1 {
class Activity;
class ActivityResponse;
}  // namespace lockstep::v1

namespace lockstep::server {

// Converts an rpc::Call::peer to "10.0.0.1:40000" or "[::1]:40000".
std::string ReadablePeer(std::string_view peer);
// Sets the host, the port and the user of `row`.
void SetActivityClient(std::string_view peer, std::string_view user, v1::Activity& row);

// Thread-safe.
class ActivityTable {
 public:
  static constexpr Duration kWindow = Seconds(10);
  // For each kind of request, besides the row without a client.
  static constexpr std::size_t kRowsMax = 1024;
  struct Row;

  explicit ActivityTable(net::Environment& environment);
  ~ActivityTable();

  void Count(const RequestRecord& request, bool is_slow, Instant now);

  // Returns the watch's row, which is valid until CloseWatch().
  Row* OpenWatch(const RequestRecord& request, Instant now);
  void CountEvents(Row* watch, std::uint64_t bytes, Instant now);
  void CloseWatch(Row* watch);
  std::uint64_t watches() const;
  // Counts the current and the previous window.
  std::uint64_t FailedLogins(Instant now);

  // Reports the current and the previous window. A key or prefix with less than a twentieth of its client's load of
  // that kind is added to the next shorter prefix.
  void Describe(Instant now, v1::ActivityResponse* response);

 private:
  struct Hash {
    std::uint64_t operator()(std::string_view key) const;
  };

  void AdvanceWindow(Instant now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_);
  Row& RowFor(const RequestRecord& request) ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_);
  // Returns the row for `id_`. Returns null if there is none, and its kind already has `rows_max` rows.
  Row* FindOrAdd(std::size_t key_offset, std::size_t rows_max)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_);

  const std::unique_ptr<net::Monitor> monitor_;
  Instant began_ ABSL_GUARDED_BY(monitor_);
  Instant previous_began_ ABSL_GUARDED_BY(monitor_);
  std::uint64_t failed_logins_ ABSL_GUARDED_BY(monitor_) = 0;
  std::uint64_t previous_failed_logins_ ABSL_GUARDED_BY(monitor_) = 0;
  std::list<Row> rows_ ABSL_GUARDED_BY(monitor_);
  std::vector<Row> previous_ ABSL_GUARDED_BY(monitor_);
  kv::KeyIndex<Row*, Hash> index_ ABSL_GUARDED_BY(monitor_);
  std::bitset<1 << 13> filter_ ABSL_GUARDED_BY(monitor_);  // a Bloom filter of the rows' IDs
  Row* last_ ABSL_GUARDED_BY(monitor_) = nullptr;          // saves a lookup
  std::array<std::size_t, kRequestKindNames.size()> sizes_ ABSL_GUARDED_BY(monitor_) = {};
  std::string id_ ABSL_GUARDED_BY(monitor_);                  // reused, to avoid allocations
  std::deque<RequestRecord> slow_ ABSL_GUARDED_BY(monitor_);  // newest first
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_ACTIVITY_TABLE_H_
