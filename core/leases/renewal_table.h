// The keep-alives of one term that are not in the log yet: for each lease, the time of its latest. The leader writes
// the table, and its followers copy it (renewal_exchange.h). docs/internals/leases.md has the safety argument.

#ifndef LOCKSTEP_CORE_LEASES_RENEWAL_TABLE_H_
#define LOCKSTEP_CORE_LEASES_RENEWAL_TABLE_H_

#include <cstddef>
#include <optional>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "core/kv/types.h"
#include "core/raft/message.h"
#include "core/types.h"

namespace lockstep {

class RenewalTable {
 public:
  // `window` is kv::Bounds::renewal_window.
  explicit RenewalTable(Duration window) : window_(window) {}

  // Returns the time before which the lease must not expire, as far as this table knows.
  ClusterTime ExpiryOf(const kv::LeaseRow& row) const;
  // Returns the last time at which the lease may be renewed in memory.
  ClusterTime WindowEndOf(const kv::LeaseRow& row) const;
  Duration window() const { return window_; }

  // ---- On the leader

  // Empties the table for `term`. REQUIRES: its renewals are committed.
  void Begin(Term term, ClusterTime unknown_until);
  // Returns a time that is at least `now`, and later than all that were returned before. The table then ends there.
  ClusterTime Extend(ClusterTime now);
  // Keeps the later of two renewals of a lease.
  void Add(const LeaseRenewal& renewal);
  // Returns up to `count` renewals of the leases after `lease`, by ID.
  std::vector<LeaseRenewal> ByLease(LeaseId lease, std::size_t count) const;
  // Records that the renewals up to `time` are committed.
  void SetLoggedUntil(ClusterTime time) { logged_until_ = time; }
  void SetConfiguration(Index index) { configuration_ = index; }

  // ---- Copying

  // Returns about `count` renewals after the time `after`, and the fields that describe the table.
  raft::Renewals ChunkAfter(ClusterTime after, std::size_t count) const;
  // Adds a chunk of the leader's table, unless it would leave a gap.
  void Continue(const raft::Renewals& chunk);
  // Frees some of the renewals that are committed.
  void Trim();
  bool MayTrim() const { return !by_time_.empty() && by_time_.begin()->first <= logged_until_; }

  Term term() const { return term_; }
  // How far the table has been copied. A lease that the leader renewed again during the copying may be missing.
  ClusterTime until() const { return until_; }
  // When the table last equaled the leader's.
  ClusterTime current_at() const { return current_at_; }
  // Any lease may have been renewed up to this time, although neither the table nor the log says so. It is nullopt
  // until the table is *complete*: after a start, a member has forgotten what it had acknowledged.
  std::optional<ClusterTime> unknown_until() const { return unknown_until_; }
  // The index of the leader's committed configuration at current_at().
  Index configuration() const { return configuration_; }
  std::size_t size() const { return by_lease_.size(); }

 private:
  Duration window_;
  Term term_;
  ClusterTime until_;
  ClusterTime current_at_;
  ClusterTime logged_until_;
  std::optional<ClusterTime> unknown_until_;
  Index configuration_;
  absl::btree_map<LeaseId, ClusterTime> by_lease_;
  absl::btree_set<std::pair<ClusterTime, LeaseId>> by_time_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_LEASES_RENEWAL_TABLE_H_
