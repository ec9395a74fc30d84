// Leases and their attached keys, as the log has them: without the renewals that are only in memory
// (core/leases/renewal_table.h). Each lease is stored as a row, whose number is the index of the entry that granted it.

#ifndef LOCKSTEP_CORE_KV_MVCC_LEASES_H_
#define LOCKSTEP_CORE_KV_MVCC_LEASES_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "core/kv/format/digest.h"
#include "core/kv/mvcc/key_index.h"
#include "core/kv/mvcc/task.h"
#include "core/kv/mvcc/work.h"
#include "core/kv/rows.h"
#include "core/kv/types.h"

namespace lockstep::kv {

class Leases {
 public:
  using Keys = std::set<std::string_view>;
  struct Expiry {
    ClusterTime at;
    LeaseId lease;
    friend auto operator<=>(const Expiry&, const Expiry&) = default;
  };
  static Expiry ExpiryOf(const LeaseRow& row);

  Leases() = default;
  Leases(Leases&&) = default;
  Leases& operator=(Leases&&) = default;
  Leases(const Leases&) = delete;
  Leases& operator=(const Leases&) = delete;

  // Loads stored rows, sorted by number; the caller then attaches the keys. Returns nullopt and sets `error` if the
  // rows are inconsistent with each other or with `summary`.
  static std::optional<Leases> FromRows(const Summary& summary, const std::vector<LeaseRow>& rows,
                                        std::string* error);

  // Creates a lease, and chooses a free ID if the command's is 0. `number` is the index of the command's entry. Returns
  // nullopt if the ID is in use.
  std::optional<LeaseId> Grant(Index number, const GrantLease& command, ClusterTime now);
  bool Holds(LeaseId lease) const { return Lookup(lease) != nullptr; }
  // Returns null if the lease does not exist.
  const LeaseRow* Find(LeaseId lease) const;
  // Resets the TTL. Returns false if the lease does not exist.
  bool Renew(LeaseId lease, ClusterTime now);
  // Sets the TTL and the owner, and keeps the time of the last renewal. REQUIRES: the lease exists.
  void SetTerms(const GrantLease& terms);
  // Returns the number of leases with this LeaseRow::owner.
  std::uint64_t CountOf(std::uint64_t owner) const;
  // REQUIRES: the lease exists, and has no keys.
  void Erase(LeaseId lease);

  // The bytes of a key must not move while it is attached. REQUIRES: the lease exists.
  void Attach(LeaseId lease, std::string_view key);
  void Detach(LeaseId lease, std::string_view key);
  const Keys& KeysOf(LeaseId lease) const;

  // Returns the lease that expired first, if any has expired at `now`.
  std::optional<LeaseId> FirstExpired(ClusterTime now) const;
  std::optional<ClusterTime> NextExpiry() const;
  // Returns the first expiry that is ordered after `expiry`.
  std::optional<Expiry> ExpiryAfter(const Expiry& expiry) const;

  // Appends the lease to `to`, if it exists. This and List() reserve their result first.
  // REQUIRES, also for List(): no lease changes while the task is paused.
  Task<> Describe(LeaseId lease, bool with_keys, Work& work, std::vector<LeaseInfo>* to) const;
  // Appends all leases to `to`, without their keys, sorted by expiry time.
  Task<> List(Work& work, std::vector<LeaseInfo>* to) const;
  // `visit` gets each lease's ID until it returns false.
  template <class Visit>
  void ForEach(const Visit& visit) const {
    for (const Lease& lease : leases_) {
      if (!visit(lease.row.lease)) return;
    }
  }

  // Returns all leases, sorted by number.
  std::vector<LeaseRow> Rows() const;
  // Appends the changes since the last call, or since construction. REQUIRES: no lease has a number above `last`.
  void TakeDelta(Index last, Delta& delta);
  std::uint64_t digest() const { return digest_; }  // sum of the digests of all rows
  std::size_t size() const { return leases_.size(); }
  std::size_t key_count() const { return key_count_; }
  // The memory of the leases, of their renewals in memory, and of their lists of keys.
  std::size_t bytes() const { return kLeaseBytes * size() + kAttachedKeyBytes * key_count_; }
  static constexpr std::size_t kLeaseBytes = 320;
  static constexpr std::size_t kAttachedKeyBytes = 48;

 private:
  struct Lease {
    LeaseRow row;
    Keys keys;
    std::uint64_t key_bytes : 56 =
        0;                        // shares a word, because a larger lease would take a quarter more
    bool is_changed : 1 = false;  // since the last delta; implies an element in changed_

    std::string_view key() const { return BytesOf(row.lease); }
  };
  struct ById {
    bool operator()(const Lease& a, const Lease& b) const { return a.row.lease < b.row.lease; }
  };
  struct Hash {
    std::uint64_t operator()(std::string_view key) const { return ChecksumOf(key); }
  };

  static std::string_view BytesOf(const LeaseId& lease) {
    return {reinterpret_cast<const char*>(&lease.value), sizeof lease.value};
  }
  Lease* Lookup(LeaseId lease) const {
    Lease* const* const found = index_.Find(BytesOf(lease));
    return found == nullptr ? nullptr : *found;
  }
  Lease& At(LeaseId lease) const;
  void Add(const LeaseRow& row);
  void Uncount(std::uint64_t owner);
  void SetTimes(Lease& lease, Duration time_to_live, ClusterTime renewed);
  void MarkChanged(Lease& lease);

  // A map would repeat the ID, and take a quarter more. All but the ID may change, through index_.
  std::set<Lease, ById> leases_;
  absl::btree_map<std::uint64_t, std::uint64_t> counts_;  // by owner
  KeyIndex<Lease*, Hash> index_;                          // finds a lease faster, for keep-alives
  absl::btree_set<Expiry> expiries_;                      // one for each lease
  std::size_t key_count_ = 0;
  std::uint64_t digest_ = 0;
  Index delta_number_;            // leases up to this number are stored by earlier deltas
  std::vector<LeaseId> changed_;  // includes new leases; some may be erased since
  std::vector<Index> removed_;    // stored leases erased since the last delta; unique
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_LEASES_H_
