// What a store is to do (core/kv/mvcc/store.h), in the plainest way: the list of all changes, and what came
// of them. It forgets nothing, so that what replicas said long ago can still be judged. Shares no code
// with core/kv's stores, and is what their tests compare them with.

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

#include "core/kv/types.h"
#include "core/types.h"

namespace lockstep::sim {

class ModelStore {
 public:
  struct Change {
    kv::RowId id;
    std::string key;
    std::optional<kv::KeyValue> made;  // nullopt: it was deleted
  };
  struct Lease {
    Duration time_to_live;
    ClusterTime renewed;
    Index entry;  // that granted or renewed it last
  };
  using Keys = std::map<std::string, kv::KeyValue>;

  // From now on earlier revisions can be asked for, until they are compacted.
  void KeepHistory();
  void SetRules(std::uint32_t rules) { rules_ = rules; }
  // Without this no reply is too large.
  void SetReplyBytesMax(std::uint64_t bytes) { reply_bytes_max_ = bytes; }
  std::uint64_t reply_bytes_max() const { return reply_bytes_max_; }
  bool bounds_replies() const { return reply_bytes_max_ < kv::kReplyBytesMax; }

  // What an entry with this command is answered; its number is `index`, and its time `now`.
  kv::CommandResult Execute(const kv::Transaction& transaction);
  kv::CommandResult Execute(const kv::Compact& command);
  kv::CommandResult Execute(const kv::GrantLease& command, Index index, ClusterTime now);
  kv::CommandResult Execute(const kv::RevokeLease& command);
  kv::CommandResult Execute(const kv::RenewLease& command, Index index, ClusterTime now);
  // Ends the leases whose time has come, the one that was due first before the others. Returns them.
  std::vector<std::pair<LeaseId, Lease>> EndLeases(ClusterTime now);

  std::variant<kv::RangeResult, kv::CommandError> Read(const kv::Range& range) const;
  // What the range holds, whether or not that may still be asked for. `revision` is that of the data if
  // the range names none.
  kv::RangeResult Select(const kv::Range& range, Revision revision) const;

  // What a transaction without writes gives at `revision`, under the cluster version `rules`.
  kv::TransactionResult Select(const kv::Transaction& transaction, Revision revision,
                               std::uint32_t rules) const;

  Revision revision() const { return revision_; }
  // Earlier revisions are refused. 0: none is.
  Revision compacted() const { return compacted_; }
  // Whether a replica that has applied as much may read this revision. REQUIRES: it has come.
  bool CanRead(Revision revision) const {
    return revision == revision_ || (keeps_history_ && revision >= compacted_);
  }
  bool keeps_history() const { return keeps_history_; }
  // Whether the history tells of the change until it is compacted. Of the revision with which it began
  // it only has what was there then.
  bool IsKnown(const Change& change) const {
    return change.id.revision != began_ || (change.made && change.made == Find(change.key, began_));
  }
  const Keys& keys() const { return keys_; }
  Keys At(Revision revision) const;
  // What the key was at `revision`; nullopt if it was absent.
  std::optional<kv::KeyValue> Find(const std::string& key, Revision revision) const;

  // All that ever were, by id.
  const std::vector<Change>& changes() const { return changes_; }
  // Those of revisions above `after`, up to `last`.
  std::span<const Change> ChangesBetween(Revision after, Revision last) const;

  const std::map<LeaseId, Lease>& leases() const { return leases_; }
  static ClusterTime EndOf(const Lease& lease);
  std::vector<std::string> KeysOf(LeaseId lease) const;

  static bool IsIn(const std::string& key, const kv::KeyRange& range);
  // What a condition on `target` compares, unless that is the value. `found` is nullopt for an absent key.
  static std::uint64_t NumberOf(const std::optional<kv::KeyValue>& found, kv::Target target);
  static bool Holds(const kv::Condition& condition, const std::optional<kv::KeyValue>& found,
                    std::uint32_t rules);
  // Filters, sorts and limits `keys`, which are all that the range holds, in the order of their names.
  static kv::RangeResult Arrange(const kv::Range& range, std::vector<kv::KeyValue> keys);

 private:
  bool Succeeds(const kv::Transaction& transaction, Revision revision, std::uint32_t rules) const;
  // During an execution `revision_` stands still. So the conditions of a transaction, and of each within it, see what
  // was there before anything of the whole was executed.
  bool Succeeds(const kv::Transaction& transaction) const {
    return Succeeds(transaction, revision_, rules_);
  }
  using Operations = std::vector<const kv::Operation*>;
  // The operations that are executed, in their order, without the nested transactions themselves.
  void Flatten(const kv::Transaction& transaction, Operations& operations) const;
  // The size of their reply as it is estimated beforehand: from all that ranges may hold, or from
  // what they select.
  std::uint64_t EstimateReply(const Operations& operations, bool selects) const;
  std::optional<kv::CommandError> Refuses(const Operations& operations) const;

  void Begin() { next_ = {revision_.Next(), 0}; }
  kv::RowId NextChange() const;  // `next_`, unless the cluster version limits a revision's size
  void Add(const std::string& key, std::optional<kv::KeyValue> made);
  void End();
  void EndLease(LeaseId lease);

  std::optional<kv::KeyValue> Find(const std::string& key) const;
  kv::TransactionResult Perform(const kv::Transaction& transaction);
  kv::OperationResult Perform(const kv::Operation& operation);

  std::uint32_t rules_ = 1;
  std::uint64_t reply_bytes_max_ = kv::kReplyBytesMax;
  Revision revision_ = {1};
  bool keeps_history_ = false;
  Revision began_;  // the history; 0: with the data
  Revision compacted_;
  Keys keys_;
  std::vector<Change> changes_;
  std::map<std::string, std::vector<std::size_t>> changes_of_;  // each key, by position in changes_
  std::map<LeaseId, Lease> leases_;
  std::map<LeaseId, std::set<std::string>> keys_of_;
  kv::RowId next_;  // of the next change
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_MODEL_MODEL_STORE_H_
