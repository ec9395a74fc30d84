// The MVCC index: all keys, with every version that is not compacted.
//
// Each put and each delete adds a version, which is stored as a row with the ID (revision << 16) + position in that
// revision. The row records its carry, position >> 16, so that the revision can be recovered; later revisions skip the
// IDs that a carry has used.
//
// Compact() sets the oldest readable revision, and Sweep() erases older versions incrementally. Its progress depends
// only on the calls, so replicas that apply the same log hold the same versions. Until KeepHistory() is called, as in
// old cluster versions, a put erases the previous version immediately and a delete leaves no tombstone.

#ifndef LOCKSTEP_CORE_KV_MVCC_HISTORY_H_
#define LOCKSTEP_CORE_KV_MVCC_HISTORY_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "core/bytes.h"
#include "core/kv/format/tables.h"
#include "core/kv/mvcc/count_changes.h"
#include "core/kv/mvcc/key_index.h"
#include "core/kv/mvcc/key_slots.h"
#include "core/kv/mvcc/key_tree.h"
#include "core/kv/mvcc/range_usage.h"
#include "core/kv/mvcc/task.h"
#include "core/kv/mvcc/versions.h"
#include "core/kv/mvcc/work.h"
#include "core/kv/rows.h"
#include "core/kv/types.h"

namespace lockstep::kv {

class History {
 public:
  History() = default;
  History(History&&) = default;
  History& operator=(History&& other) noexcept;
  History(const History&) = delete;
  History& operator=(const History&) = delete;
  ~History();

  // Loads the key rows that `next` yields in ID order. `kept` is the stored compaction state, if any.
  // Returns nullopt and sets `error` if the rows are not a valid store at `revision`.
  static std::optional<History> FromRows(Revision revision, const std::optional<HistoryRow>& kept,
                                         const NextRow& next, std::string* error);

  // Frees all keys. Only keeps_history(), compacted() and awaits_skip() remain.
  void Unload();

  // Starts keeping history at `revision`, the store's current revision.
  void KeepHistory(Revision revision);

  // ---- Changes. Each must have a greater ID than all earlier ones.

  // Returns the ID for the first change of a new revision.
  RowId FirstIdOf(Revision revision) const { return FirstFreeId(revision, last_carry_); }

  struct HashedKey {
    std::string_view key;
    std::uint64_t hash = 0;  // HashOf(key), or 0 if it is not known
  };
  // Creates the key if it does not exist. If `source` is not null, `value` points into it and shares its memory. With
  // `is_compressed`, it is an encoded CompressedValue.
  const Version* Put(const HashedKey& at, const RowId& id, std::string_view value,
                     const Bytes* source, LeaseId lease, bool is_compressed = false);
  // May free `live`. REQUIRES: its newest version is not a deletion.
  void Delete(const Key& live, const RowId& id);

  // Adds a put or a delete as another store has it. REQUIRES: keeps_history(); it continues the key's versions, if any.
  const Version* Replicate(const KeyRowView& row);
  // Whether all versions of the key, if it has any, are at or before the compacted revision.
  bool MayEraseKey(std::string_view key) const;
  // Erases the key with all its versions, and leaves no tombstone. REQUIRES: MayEraseKey(key); no reader is paused.
  void EraseWithVersions(std::string_view key, Work& work);

  // Marks the history before `revision` for removal by Sweep(). REQUIRES: keeps_history(); revision > compacted().
  void Compact(Revision revision);
  // Erases compacted versions, visiting at most `versions`, and releases memory. Call it after every few changes.
  // Returns the units of work. If it visits `segment_bytes_max` before a segment is released, the next call continues.
  std::size_t Sweep(std::size_t versions, std::size_t segment_bytes_max = kSegmentBytes);
  bool is_sweeping() const { return sweep_ != 0; }
  bool is_defragmenting() const { return versions_.is_defragmenting(); }
  // If false, Sweep() has nothing to do.
  bool may_sweep() const { return is_sweeping() || versions_.has_sparse_segment(); }

  // ---- Reading. Returned pointers are valid until the next change or Sweep().

  // Returns the key's current version, or null if the key does not exist.
  const Version* Find(std::string_view key) const { return Find(HashedKey{key}); }
  const Version* Find(const HashedKey& at) const;
  // Like Find(), as of `revision`; 0 means the current revision.
  const Version* FindAt(std::string_view key, Revision revision) const;
  // Like FindAt(), without the lookup. Visits at most 2 * kVersionsPerShortcut versions.
  const Version* VersionAt(const Key& key, Revision revision, Work& work) const {
    const Version* version = key.newest;
    if (revision != Revision() && version->revision() > revision) {
      version = OlderAt(*version, revision, work);
    }
    return version == nullptr || version->is_delete() ? nullptr : version;
  }
  // Returns the newest version from `later` back that is not after `revision`. It may be a delete, or null.
  const Version* OlderAt(const Version& later, Revision revision, Work& work) const;
  // Returns the oldest version from `later` back that is not before `revision`, or null. REQUIRES: CanRead(revision).
  const Version* OldestFrom(const Version& later, Revision revision, Work& work) const;
  // Returns an iterator over the keys from `key` on, including deleted ones that have history.
  auto KeysFrom(std::string_view key) const { return tree_.From(key); }
  // Counts the keys that KeysFrom() has in the range, in logarithmic time.
  std::size_t CountWithDeleted(const KeyRange& keys) const;
  // The number of keys that have ever been added to this index.
  std::size_t keys_created() const { return keys_created_; }
  // Changes whenever a version may have moved, or was erased other than by compaction.
  std::uint64_t moves() const { return moves_; }

  // Calls `visit` with the version at `revision` of each key in the range, in key order, until it returns false.
  // REQUIRES, also for Count(): CanRead(revision); or `revision` is 0, for the current one, and no key changes while
  // the task is paused.
  template <class Visit>
  Task<> Walk(std::string_view key, std::string_view end, Revision revision, Work& work,
              Visit visit) const;
  template <class Visit>
  void Walk(const KeyRange& keys, Revision revision, const Visit& visit) const {
    Work work(*this);
    Walk(keys.key, keys.end, revision, work, visit).Take();
  }
  // Counts the keys that Walk() would visit. The cost grows with the keys created and deleted since `revision`.
  Task<std::uint64_t> Count(const KeyRange& keys, Revision revision, Work& work) const;

  // Returns the first retained version at or after `id`, or null. Continue with Versions::Next().
  const Version* ChangeFrom(const RowId& id) const;
  // Returns all versions of the key, oldest first.
  std::vector<const Version*> VersionsOf(std::string_view key) const;
  // Returns the key's version before the revision of `change`. Returns null if the key did not exist, if that version
  // is compacted, or if the revision recreated the key.
  const Version* Before(const Version& change) const;

  // The oldest readable revision; 0 if nothing was ever compacted.
  Revision compacted() const { return compacted_; }
  // See HistoryRow::awaits_skip.
  bool awaits_skip() const { return awaits_skip_; }
  void EndAwaitedSkip() { awaits_skip_ = false; }
  bool keeps_history() const { return keeps_history_; }
  // REQUIRES: the revision is not above the store's.
  bool CanRead(Revision revision) const { return keeps_history_ && revision >= compacted_; }

  // ---- Rows

  // Returns the rows with IDs above `after`, sorted by ID. REQUIRES: their values are in memory.
  std::vector<Row> Rows(std::uint64_t after = 0) const;
  // The IDs of stored rows that were erased since the last delta, in any order.
  const std::vector<std::uint64_t>& removed() const { return removed_; }
  // Returns nullopt if no history is kept.
  std::optional<HistoryRow> ToHistoryRow() const;
  // Appends the changes since the last call, or since construction. `revision` is the current revision.
  void TakeDelta(Revision revision, Delta& delta);
  // Like TakeDelta(), but may be called in the middle of a revision.
  void TakeRows(Delta& delta);
  // The approximate number of rows that the next delta adds or removes.
  std::uint64_t untaken_rows() const { return appended_ + removed_.size(); }
  std::uint64_t digest() const { return digest_; }  // sum of the digests of all rows

  std::size_t size() const { return tree_.live_count(); }  // keys that are not deleted
  std::size_t version_count() const { return version_count_; }
  // The memory of keys and versions, and of the storage's records of them, without values.
  std::size_t bytes() const;
  // The same, plus what deleting all keys would add, since a delete is never refused.
  std::size_t reserved_bytes() const { return bytes() + kDeleteBytes * size() + live_key_bytes_; }
  // The most that erased keys may have left unusable. It is part of neither.
  std::size_t fragmented_bytes() const { return key_slots_.free_bytes(); }
  // About the most that a put of a key with this length adds to reserved_bytes(), with a lease.
  static std::size_t GrowthOfPut(std::size_t length) {
    return 256 + Key::AllocatedBytes(length) + length;
  }
  // The cache is not replicated state, so readers may add loaded values to it.
  ValueCache& cache() const { return cache_; }
  // The rows up to this ID are in the deltas that were taken, or were there at construction.
  std::uint64_t delta_id() const { return delta_id_; }
  // Sets the size of the memory blocks in which versions are allocated.
  void SetSegmentBytes(std::size_t bytes) { versions_.SetSegmentBytes(bytes); }
  // The size of all current versions, which the quota counts. Unlike bytes(), it drops immediately on a delete, and is
  // equal on all replicas.
  std::uint64_t live_bytes() const { return live_bytes_; }
  // Total size of the versions erased since construction.
  std::uint64_t erased_bytes() const { return erased_bytes_; }
  // The size of superseded versions and tombstones.
  std::uint64_t past_bytes() const { return past_bytes_; }
  // The counts of chosen ranges, which follow all changes. REQUIRES: `usage` is of the present versions.
  const RangeUsage& usage() const { return usage_; }
  void SetUsage(RangeUsage usage) { usage_ = std::move(usage); }
  // The memory of all keys, and the length of those that are not deleted.
  std::size_t key_bytes() const { return key_bytes_; }
  std::size_t live_key_bytes() const { return live_key_bytes_; }

  // CPU prefetch hints for a key that is about to change. Call them in this order: each reads the memory that the
  // previous one prefetched.
  void PrefetchBucket(std::uint64_t hash) const { index_.PrefetchBucket(hash); }
  void PrefetchKey(std::uint64_t hash) const {
    if (Key* const* const key = index_.Guess(hash)) Prefetch(*key, sizeof(Key) + kKeyBytesFetched);
  }
  void PrefetchVersion(std::uint64_t hash) const {
    if (Key* const* const key = index_.Guess(hash)) Prefetch((*key)->newest, Version::kPutBytes);
  }
  // Prefetches all that gets of these keys will read, so that their cache misses overlap.
  void PrefetchGets(std::span<const std::uint64_t> hashes) const;
  static std::uint64_t HashOf(std::string_view key);

 private:
  static constexpr std::size_t kKeyBytesFetched = 32;
  // The storage's record of a row: three bytes for the step to the next revision, and two for the size.
  static constexpr std::size_t kRowRecordBytes = 5;
  // A tombstone, its record, and the length of its name in PackedTombstones.
  static constexpr std::size_t kDeleteBytes = sizeof(Version) + kRowRecordBytes + 2;

  struct Hash {
    std::uint64_t operator()(std::string_view key) const { return HashOf(key); }
  };

  // Identifies a version without pointing to it, since Sweep() moves versions.
  struct Shortcut {
    std::string_view key;
    Revision revision;
    std::uint64_t row_id = 0;

    auto operator<=>(const Shortcut&) const = default;
  };

  // `now` is the range's current number of keys.
  Task<std::uint64_t> CountPast(const KeyRange& keys, Revision revision, std::uint64_t now,
                                Work& work) const;
  const Key* FindKey(const HashedKey& at) const;
  Key* MakeKey(std::string_view bytes);
  // `stored` is the row that the version is loaded from, if any.
  const Version* Append(Key* key, const KeyRowView& row, const Bytes* source,
                        bool is_compressed = false, const RowView* stored = nullptr);
  void Erase(Version* version);
  // REQUIRES: the key has no versions.
  void EraseKey(Key* key);
  void SweepAt(Version* version);
  // Watches, deltas and sweeps scan versions_ in ID order, but never below this ID. So Versions::Defragment(), which
  // frees sparse memory segments, may move the versions below it out of order.
  std::uint64_t MovableBefore() const;
  std::uint64_t NextSweepStart() const;
  // No row of this revision or an earlier one has a higher ID.
  std::uint64_t LastIdOf(Revision revision) const;
  // Adds a stored row. Returns an error message, or null. Appends a new key to `keys`, from which tree_ is built.
  const char* Load(const KeyRowView& row, const RowView& stored, Revision revision,
                   std::vector<std::pair<Key*, bool>>& keys);  // the caller sets the bool: is live

  Versions versions_;
  mutable ValueCache cache_;
  std::size_t version_count_ = 0;
  std::size_t key_bytes_ = 0;
  KeySlots key_slots_;
  std::size_t keys_created_ = 0;
  KeyIndex<Key*, Hash> index_;
  KeyTree<Key> tree_;
  absl::btree_set<Shortcut> shortcuts_;  // every kVersionsPerShortcut-th version of each key
  RangeUsage usage_;

  bool keeps_history_ = false;
  bool awaits_skip_ = false;
  Revision compacted_;
  std::uint64_t sweep_ = 0;      // the row ID at which Sweep() resumes; 0 if it is done
  Version* sweep_at_ = nullptr;  // the version at sweep_, if it was looked up
  CountChanges count_changes_;   // after compacted_
  Revision last_change_;
  std::uint64_t moves_ = 0;
  std::uint64_t live_bytes_ = 0;
  std::size_t live_key_bytes_ = 0;
  std::uint64_t past_bytes_ = 0;
  std::uint64_t erased_bytes_ = 0;
  std::uint64_t last_carry_ = 0;    // the highest ID that a row with a carry has ever had
  std::uint64_t erased_carry_ = 0;  // the highest ID of an erased row with a carry

  std::uint64_t digest_ = 0;
  std::uint64_t delta_id_ = 0;          // rows up to this id are stored by earlier deltas
  std::vector<std::uint64_t> removed_;  // stored rows erased since the last delta; unique
  std::uint64_t appended_ = 0;          // rows added since the last delta
};

template <class Visit>
Task<> History::Walk(std::string_view key, std::string_view end, Revision revision, Work& work,
                     Visit visit) const {
  if (end.empty()) {
    if (const Version* const version = FindAt(key, revision)) visit(*version);
    co_return {};
  }
  const bool is_unbounded = end == kNoEnd;
  std::string next;
  for (auto at = tree_.From(key); !at.AtEnd();) {
    const Key* const found = at.entry();
    if (!is_unbounded && found->key() >= end) break;
    if (work.is_out_of_time()) {
      next = found->key();
      co_await work.Pause();
      at = tree_.From(next);
      continue;
    }
    work.CountItem();
    const Version* const version = VersionAt(*found, revision, work);
    if (version != nullptr && !visit(*version)) break;
    if (revision == Revision() || revision >= last_change_) {
      at.NextLive();
    } else {
      at.Next();
    }
  }
  co_return {};
}

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_HISTORY_H_
