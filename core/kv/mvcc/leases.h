// Leases, and which keys hang on each. They end by the cluster's time: on all replicas at the same
// entry, whoever leads.

#ifndef LOCKSTEP_CORE_KV_MVCC_LEASES_H_
#define LOCKSTEP_CORE_KV_MVCC_LEASES_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "core/kv/mvcc/task.h"
#include "core/kv/mvcc/work.h"
#include "core/kv/rows.h"
#include "core/kv/types.h"

namespace lockstep::kv {

class Leases {
 public:
  using Keys = std::set<std::string_view>;

  // None.
  Leases() = default;
  Leases(Leases&&) = default;
  Leases& operator=(Leases&&) = default;
  Leases(const Leases&) = delete;
  Leases& operator=(const Leases&) = delete;

  // Resumes from all leases of a state with this summary, by number, rising; Attach() follows for
  // their keys. Nullopt, with `error` saying why, if they cannot be that.
  static std::optional<Leases> FromRows(const Summary& summary, const std::vector<LeaseRow>& rows,
                                        std::string* error);

  // `number` is the index of the entry that asks for it. Lease 0 is one that is free.
  // Nullopt if there is one with this id.
  std::optional<LeaseId> Grant(Index number, const GrantLease& command, ClusterTime now);
  bool Holds(LeaseId lease) const { return leases_.count(lease) != 0; }
  // Null if there is none.
  const LeaseRow* Find(LeaseId lease) const;
  // Its time begins anew. False if there is none.
  bool Renew(LeaseId lease, ClusterTime now);
  // REQUIRES: it is there, and has no keys.
  void End(LeaseId lease);

  // Which keys a lease has. Their bytes must not move while they are here. REQUIRES: it is there.
  void Attach(LeaseId lease, std::string_view key);
  void Detach(LeaseId lease, std::string_view key);
  const Keys& KeysOf(LeaseId lease) const;

  // One whose time has come at `now`; the one that was due first.
  std::optional<LeaseId> Due(ClusterTime now) const;
  std::optional<ClusterTime> NextExpiry() const;

  // No lease may change while these pause. Both append to `to`.
  // The lease, if there is one.
  Task<> Describe(LeaseId lease, bool with_keys, Work& work, std::vector<LeaseInfo>* to) const;
  // All of them, without their keys; the one that ends first comes first.
  Task<> List(Work& work, std::vector<LeaseInfo>* to) const;
  // `visit` gets each lease's ID until it returns false.
  template <class Visit>
  void ForEach(const Visit& visit) const {
    for (const auto& [id, lease] : leases_) {
      if (!visit(id)) return;
    }
  }

  // All of them, by number, rising.
  std::vector<LeaseRow> Rows() const;
  // Appends what happened since the last call, or since construction. `last` is at least the number
  // of any lease so far.
  void TakeDelta(Index last, Delta& delta);
  std::uint64_t digest() const { return digest_; }  // sum of DigestOf() over all rows
  std::size_t size() const { return leases_.size(); }

 private:
  struct Lease {
    LeaseRow row;
    Keys keys;
    bool is_changed = false;  // since the last delta; it is in changed_ then
  };
  struct Expiry {
    ClusterTime at;
    LeaseId lease;
    friend auto operator<=>(const Expiry&, const Expiry&) = default;
  };

  static Expiry ExpiryOf(const LeaseRow& row);
  void Add(const LeaseRow& row);
  void MarkChanged(LeaseId lease);

  std::map<LeaseId, Lease> leases_;
  std::set<Expiry> expiries_;  // one for each
  std::uint64_t digest_ = 0;
  Index delta_number_;            // leases up to this number are stored by earlier deltas
  std::vector<LeaseId> changed_;  // new ones too; some may have ended since
  std::vector<Index> removed_;    // stored ones that ended; each once
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_LEASES_H_
