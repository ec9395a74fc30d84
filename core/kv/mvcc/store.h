// What clients see of the keys: etcd's model of revisions, transactions, ranges and leases.
//
// The store's revision starts at 1. A transaction that puts or deletes anything makes the next
// revision, once, whatever the number of its operations; one that does not (reads only; a delete of
// an absent key; conditions that fail before an empty branch) leaves it as it is. A put counts as a
// change even if the value stays the same. The changes of a transaction are numbered (`sub`)
// in the order of its operations, each sees those before it, and a key may be put several times:
// each raises its version.

#ifndef LOCKSTEP_CORE_KV_MVCC_STORE_H_
#define LOCKSTEP_CORE_KV_MVCC_STORE_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "core/bytes.h"
#include "core/kv/command/command_view.h"
#include "core/kv/format/tables.h"
#include "core/kv/migrate/rules.h"
#include "core/kv/mvcc/growth.h"
#include "core/kv/mvcc/history.h"
#include "core/kv/mvcc/leases.h"
#include "core/kv/mvcc/task.h"
#include "core/kv/mvcc/work.h"
#include "core/kv/operation_counts.h"
#include "core/kv/rows.h"
#include "core/kv/types.h"

namespace lockstep::kv {

class Store {
 public:
  // No keys, revision 1.
  Store() = default;

  // Resumes from the rows of a state with this summary: those of all keys, and what
  // the others hold. Nullopt, with `error` saying why, if they cannot be that.
  static std::optional<Store> FromRows(const Summary& summary, const NextRow& next,
                                       const Contents& others, std::string* error);

  // From now on all revisions can be read, until they are compacted (history.h).
  void KeepHistory() { history_.KeepHistory(revision_); }

  // What commands do from now on.
  void SetRules(const Rules& rules) { rules_ = rules; }
  void SetReplyBytesMax(std::uint64_t bytes) { reply_bytes_max_ = bytes; }
  std::uint64_t reply_bytes_max() const { return reply_bytes_max_; }
  void SetSegmentBytes(std::size_t bytes) { history_.SetSegmentBytes(bytes); }

  // `transaction` will be executed soon. What that needs is fetched from memory meanwhile: the index by
  // the first call, the keys by the second and their versions by the third, each a little later.
  void Expect(TransactionView& transaction) const;
  void ExpectKeys(const TransactionView& transaction) const;
  void ExpectVersions(const TransactionView& transaction) const;

  // Functions with a Work may pause (core/kv/mvcc/work.h). While one that writes is paused, nothing else may write, and
  // reads must be of an earlier revision. Functions without one require the values that they need in memory.

  // Whether a condition on one key holds at the revision; nullopt if that takes a value that is not in memory.
  std::optional<bool> HoldsNow(const ConditionView& condition, Revision revision) const;
  // Why the range cannot be read when the store is at revision `now` (0: its own); nullopt if it can.
  std::optional<Reason> Refuses(const Range& range, Revision now = {}) const;

  struct Mode {
    bool may_refuse = true;     // a refused transaction has no effect at all
    bool wants_results = true;  // of its operations
    Headroom headroom = {};
  };
  // Sets `result`, unless it returns why it refuses.
  Task<std::optional<Reason>> Execute(const TransactionView& transaction, Mode mode, Work& work,
                                      TransactionResult* result);
  // Changes nothing, but reserves in `work` what the result of Execute() would take at its revision.
  Task<> ReserveResult(const TransactionView& transaction, Work& work) const;
  // REQUIRES: it would not be refused.
  TransactionResult Execute(const TransactionView& transaction, bool wants_results = true);

  CommandResult Execute(const Compact& command);
  // `number` is the index of the command's entry.
  CommandResult Execute(const GrantLease& command, Index number, ClusterTime now);
  Task<CommandResult> Execute(const RevokeLease& command, Work& work);
  CommandResult Execute(const RenewLease& command, ClusterTime now);
  CommandResult Execute(const RecordRenewals& command, ClusterTime now, Work& work);
  Task<CommandResult> Execute(const ExpireLeases& command, ClusterTime now, Work& work);

  // Ends each lease whose time has come, and deletes its keys in a revision of its own.
  Task<> EndLeases(ClusterTime now, Work& work);

  // ---- For a standby (core/kv/standby/standby.h)

  // Adds a change of another store, and advances to its revision. It gets the next position in that revision.
  // REQUIRES: see History::Replicate(); its lease exists; its revision is not below the store's.
  void Replicate(KeyRowView change, Work& work);
  // See History::EraseWithVersions().
  void EraseKey(std::string_view key, Work& work);
  // Does nothing if the lease has keys or does not exist.
  void RemoveLeaseWithoutKeys(LeaseId lease);
  // REQUIRES: the lease exists.
  void SetLeaseTerms(const GrantLease& terms) { leases_.SetTerms(terms); }
  Task<> RenewAllLeases(ClusterTime now, Work& work);

  // To be called once an entry: forgets some of what is compacted, and gives memory back.
  std::size_t Sweep(std::size_t versions, std::size_t segment_bytes_max = kSegmentBytes) {
    return history_.Sweep(versions, segment_bytes_max);
  }

  // Nullopt if absent.
  std::optional<KeyValue> Find(std::string_view key) const;
  std::variant<RangeResult, Reason> Read(const Range& range) const;
  // REQUIRES: CanWrite(transaction) is false.
  std::variant<TransactionResult, Reason> Read(const Transaction& transaction) const;
  Task<std::optional<Reason>> Read(const TransactionView& transaction, Work& work,
                                   TransactionResult* result) const;
  // `found` has its value after Work::Load().
  void Find(std::string_view key, Work& work, std::optional<KeyValue>* found) const;

  const History& history() const { return history_; }
  void SetUsage(RangeUsage usage) { history_.SetUsage(std::move(usage)); }
  const Leases& leases() const { return leases_; }

  // What happened since the last calls, or since construction: to keys, and to all else.
  void TakeKeysDelta(Delta& delta) { history_.TakeDelta(revision_, delta); }
  void TakeKeyRows(Delta& delta) { history_.TakeRows(delta); }
  // See Machine::Unload().
  void Unload() {
    leases_ = {};
    history_.Unload();
  }
  // `last` is the index of the last entry that was applied.
  void TakeOthersDelta(Index last, Delta& delta);

  Revision revision() const { return revision_; }
  // Total size of the values that puts have copied from a previous version since construction. No log entry has them.
  std::uint64_t kept_value_bytes() const { return kept_value_bytes_; }
  const OperationCounts& counts() const { return counts_; }
  // Continues the counts of the store that this one replaces.
  void SetCounts(const OperationCounts& counts) { counts_ = counts; }
  std::uint64_t digest() const;  // sum of DigestOf() over all rows
  std::size_t size() const { return history_.size(); }

 private:
  // Where the changes of the transaction under way are counted.
  struct Changes {
    Revision revision;
    std::uint32_t sub = 0;  // of the next one
    bool splits = false;    // without Rules::has_large_revisions
    std::uint32_t count = 0;

    RowId Next();
  };
  // Which branches are taken, of a transaction and then of those nested in that branch, in order.
  using Path = absl::InlinedVector<bool, 8>;
  // What a reply would hold, after some of the operations.
  struct ReplySize {
    bool selects = false;  // ranges are sorted and filtered, which is slower than an upper bound
    std::uint64_t bytes = 0;
    std::uint64_t put = 0;                                  // by the operations so far
    std::map<std::string_view, std::uint64_t> values = {};  // of the keys they named
    std::uint64_t keys = 0;                                 // in the ranges that were selected
  };

  // A transaction while it is executed.
  struct Execution {
    Work& work;
    Path::const_iterator path;
    Changes changes;
    Revision before;  // of the store
    std::uint64_t operations = 0;
  };

  Changes BeginChanges() const;
  Task<> AddPath(const TransactionView& transaction, Path& path, Work& work) const;
  Task<bool> Holds(const ConditionView& condition, Work& work) const;
  Task<bool> HoldsForAll(const ConditionView& condition, Work& work) const;
  std::optional<Reason> Refuses(const TransactionView& transaction, Path::const_iterator& path,
                                Revision now) const;
  // Whether its reply would have no more than reply_bytes_max() if it were executed.
  Task<bool> ReplyFits(const TransactionView& transaction, const Path& path, Work& work) const;
  bool ReplyAlwaysFits(const TransactionView& transaction) const;
  Task<> AddReplySize(const TransactionView& transaction, Path::const_iterator& path,
                      ReplySize& size, Work& work) const;
  Task<std::uint64_t> SizeOf(const Range& range, Work& work) const;
  Task<std::uint64_t> SelectedSizeOf(const Range& range, ReplySize& before, Work& work) const;

  // In all of these `result` may be null: what there was before costs time.
  Task<> ExecuteBranch(const TransactionView& transaction, Execution& execution,
                       TransactionResult* result, bool wants_results);
  Task<> Execute(const OperationView& operation, const TransactionView& transaction,
                 Execution& execution, OperationResult* result);
  void Put(const OperationView& put, const Bytes* source, Execution& execution, PutResult* result);
  Task<> PutKeptValue(const OperationView& put, Execution& execution, PutResult* result);
  Task<> DeleteRange(const OperationView& removal, Execution& execution, DeleteRangeResult* result);
  void Delete(const Version& version, Changes& changes);
  Task<> End(LeaseId lease, Work& work);

  Rules rules_;
  Revision revision_ = {1};
  std::uint64_t kept_value_bytes_ = 0;
  OperationCounts counts_;
  History history_;
  std::uint64_t reply_bytes_max_ = kReplyBytesMax;
  Leases leases_;
  std::uint32_t replicated_sub_ = 0;  // of the last Replicate(); a revision lies within one entry
  std::optional<HistoryRow> stored_history_;  // as of the last delta
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_STORE_H_
