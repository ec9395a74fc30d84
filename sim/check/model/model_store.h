// The model of the MVCC store (core/kv/mvcc/store.h): a list of all changes, and the resulting keys. It keeps compacted
// history too, so that old responses can still be checked. It shares no code with core/kv, whose tests also compare
// against it.

#ifndef LOCKSTEP_SIM_CHECK_MODEL_MODEL_STORE_H_
#define LOCKSTEP_SIM_CHECK_MODEL_MODEL_STORE_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/kv/format/tables.h"
#include "core/kv/types.h"
#include "core/types.h"

namespace lockstep::sim {

class ModelStore {
 public:
  struct Change {
    kv::RowId id;  // the revision, and the change's position in it
    std::string key;
    std::optional<kv::KeyValue> key_value;  // nullopt for a delete
    bool is_erasure = false;                // a standby has dropped the key, and no watch sees that
  };
  struct Lease {
    Duration time_to_live;
    ClusterTime renewed;
    Index entry;  // the last kv::GrantLease or kv::RenewLease
    std::uint64_t owner = 0;

    friend bool operator==(const Lease&, const Lease&) = default;
  };
  using Keys = std::map<std::string, kv::KeyValue>;

  // Begins with the keys, history and leases of a restored cluster. REQUIRES: nothing was executed.
  void BeginWith(const kv::Contents& contents, Revision revision);
  // Enables reads of earlier revisions from now on, until they are compacted.
  void KeepHistory();
  // Replies are unlimited by default.
  void SetReplyBytesMax(std::uint64_t bytes) { reply_bytes_max_ = bytes; }
  std::uint64_t reply_bytes_max() const { return reply_bytes_max_; }
  bool bounds_replies() const { return reply_bytes_max_ < kv::kReplyBytesMax; }

  // These execute a command and return its result. `index` and `now` are the index and time of its entry.
  kv::CommandResult Execute(const kv::Transaction& transaction);
  kv::CommandResult Execute(const kv::Compact& command);
  kv::CommandResult Execute(const kv::GrantLease& command, Index index, ClusterTime now);
  kv::CommandResult Execute(const kv::RevokeLease& command);
  kv::CommandResult Execute(const kv::RenewLease& command, Index index, ClusterTime now);
  kv::CommandResult Execute(const kv::RecordRenewals& command, ClusterTime now);
  // Expires those of `candidates` that are due, and returns them.
  std::vector<std::pair<LeaseId, Lease>> ExpireLeases(const std::vector<LeaseId>& candidates,
                                                      ClusterTime now);

  // ---- For a standby

  // Adds the next change, as another cluster has it. `key_value` is nullopt for a delete.
  void Replicate(Revision revision, const std::string& key, std::optional<kv::KeyValue> key_value);
  // Removes the key from the next revision on.
  void Erase(const std::string& key);
  // Whether the key has not changed since the compaction.
  bool MayErase(const std::string& key) const;
  std::map<LeaseId, Lease>& mutable_leases() { return leases_; }
  // Is added to an entry's index when an ID is derived from it.
  std::uint64_t number_offset = 0;

  std::variant<kv::RangeResult, Reason> Read(const kv::Range& range) const;
  // Reads the range, even at a compacted revision. Uses `revision` if the range specifies none.
  kv::RangeResult Select(const kv::Range& range, Revision revision) const;

  // Evaluates a read-only transaction at `revision`.
  kv::TransactionResult Select(const kv::Transaction& transaction, Revision revision) const;

  Revision revision() const { return revision_; }
  // Reads of earlier revisions are refused. 0 before the first compaction.
  Revision compacted() const { return compacted_; }
  // Whether an up-to-date replica may read `revision`. REQUIRES: `revision` is not in the future.
  bool CanRead(Revision revision) const {
    return revision == revision_ || (keeps_history_ && revision >= compacted_);
  }
  bool keeps_history() const { return keeps_history_; }
  // Whether a replica's history has the change until it is compacted. For the revision at which the history was
  // enabled, it has only the keys that existed then.
  bool IsKnown(const Change& change) const {
    return !change.is_erasure &&
           (change.id.revision != history_start_ ||
            (change.key_value && change.key_value == Find(change.key, history_start_)));
  }
  const Keys& keys() const { return keys_; }
  Keys At(Revision revision) const;
  // Returns the key at `revision`, or nullopt if it was absent.
  std::optional<kv::KeyValue> Find(const std::string& key, Revision revision) const;

  // All changes, including compacted ones, in the order of their IDs.
  const std::vector<Change>& changes() const { return changes_; }
  // Returns the changes of the revisions in (after, last].
  std::span<const Change> ChangesBetween(Revision after, Revision last) const;

  const std::map<LeaseId, Lease>& leases() const { return leases_; }
  static ClusterTime ExpiryOf(const Lease& lease);
  std::vector<std::string> KeysOf(LeaseId lease) const;
  // Returns "" if the lease has no key.
  std::string FirstKeyOf(LeaseId lease) const;

  static bool IsIn(const std::string& key, const kv::KeyRange& range);
  // Returns the number that a condition on `target` compares. `found` is nullopt for an absent key. Not for kValue.
  static std::uint64_t NumberOf(const std::optional<kv::KeyValue>& found, kv::Target target);
  static bool Holds(const kv::Condition& condition, const std::optional<kv::KeyValue>& found);
  // Filters, sorts and limits `keys`. REQUIRES: they are all keys of the range, in key order.
  static kv::RangeResult Arrange(const kv::Range& range, std::vector<kv::KeyValue> keys);

 private:
  bool Succeeds(const kv::Transaction& transaction, Revision revision) const;
  // `revision_` is constant during an execution, so all conditions, even nested ones, see the data before the outermost
  // transaction.
  bool Succeeds(const kv::Transaction& transaction) const {
    return Succeeds(transaction, revision_);
  }
  using Operations = std::vector<const kv::Operation*>;
  // The operations that are executed, in their order, without the nested transactions themselves.
  void Flatten(const kv::Transaction& transaction, Operations& operations) const;
  // Estimates the reply's size before execution: from the keys that ranges select if `selects`, else from all keys that
  // they may hold.
  std::uint64_t EstimateReply(const Operations& operations, bool selects) const;
  std::optional<Reason> Refuses(const Operations& operations) const;

  void Begin() { next_ = {revision_.Next(), 0}; }
  void Add(const std::string& key, std::optional<kv::KeyValue> key_value);
  void End();
  void DeleteLease(LeaseId lease);

  std::optional<kv::KeyValue> Find(const std::string& key) const;
  kv::TransactionResult Perform(const kv::Transaction& transaction);
  kv::OperationResult Perform(const kv::Operation& operation);

  std::uint64_t reply_bytes_max_ = kv::kReplyBytesMax;
  Revision revision_ = {1};
  bool keeps_history_ = false;
  Revision history_start_;  // the revision of KeepHistory(); 0 if it preceded all writes
  Revision compacted_;
  Keys keys_;
  std::vector<Change> changes_;
  std::map<std::string, std::vector<std::size_t>> changes_of_;  // positions in changes_, by key
  std::map<LeaseId, Lease> leases_;
  std::map<LeaseId, std::set<std::string>> keys_of_;
  kv::RowId next_;  // the ID of the next change
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_MODEL_MODEL_STORE_H_
