// The keys with all that they have been, until it is compacted.
//
// Each put and each delete adds a version. Compact() says from which revision on history is kept; what
// is older is forgotten little by little, by Sweep(). How far that has come follows from the calls
// alone, so that replicas which apply the same log hold the same versions.
//
// Members that know only older rules keep no history: what a change replaces is gone at once, and a
// delete leaves nothing. KeepHistory() ends that.

#ifndef LOCKSTEP_CORE_KV_MVCC_HISTORY_H_
#define LOCKSTEP_CORE_KV_MVCC_HISTORY_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "core/bytes.h"
#include "core/kv/format/tables.h"
#include "core/kv/mvcc/key_index.h"
#include "core/kv/mvcc/key_tree.h"
#include "core/kv/mvcc/prefetch.h"
#include "core/kv/mvcc/task.h"
#include "core/kv/mvcc/versions.h"
#include "core/kv/mvcc/work.h"
#include "core/kv/rows.h"
#include "core/kv/types.h"

namespace lockstep::kv {

class History {
 public:
  // No keys, and no history.
  History() = default;
  History(History&&) = default;
  History& operator=(History&& other) noexcept;
  History(const History&) = delete;
  History& operator=(const History&) = delete;
  ~History();

  // Resumes from the rows of all keys, by id, rising, and from what else there was to know of a
  // history that was kept. `rows` is about how many they are. Nullopt, with `error` saying why, if they
  // cannot be that of a store at `revision`.
  static std::optional<History> FromRows(Revision revision, const std::optional<HistoryRow>& kept,
                                         std::size_t rows, const NextRow& next, std::string* error);

  // From now on. What is there at `revision`, the newest, is where history begins.
  void KeepHistory(Revision revision);

  // ---- Changes. Each has a greater id than all before it.

  // Of the first change of a new revision.
  RowId FirstIdOf(Revision revision) const { return FirstFreeId(revision, last_carry_); }

  struct Place {
    std::string_view key;
    std::uint64_t hash = 0;  // HashOf(key), or 0 if it is not known
  };
  // A key that is not there is made. `value` is part of `source`, if that is given.
  const Version* Put(const Place& at, const RowId& id, std::string_view value, const Bytes* source,
                     LeaseId lease);
  // REQUIRES: the key is there.
  void Delete(const Place& at, const RowId& id);

  // Forgets what is older than `revision`, with the next calls of Sweep().
  // REQUIRES: a history is kept, from an earlier revision on.
  void Compact(Revision revision);
  // Looks at so many versions at most. To be called after each change, or a few: it gives memory back.
  // Returns about how many it has looked at or moved.
  std::size_t Sweep(std::size_t versions);
  bool is_sweeping() const { return sweep_ != 0; }

  // ---- Reading. What is returned holds until the next change or Sweep().

  // What a key is; null if it is not there.
  const Version* Find(std::string_view key) const { return Find(Place{key}); }
  const Version* Find(const Place& at) const;
  // What it was at `revision`; with 0, what it is.
  const Version* FindAt(std::string_view key, Revision revision) const;
  // The same for a key that was found. It visits at most twice kVersionsPerShortcut versions.
  const Version* VersionAt(const Key& key, Revision revision, Work& work) const {
    const Version* version = key.newest;
    if (revision != Revision() && version->revision() > revision) {
      version = OlderAt(*version, revision, work);
    }
    return version == nullptr || version->is_delete() ? nullptr : version;
  }
  // Changes whenever a version may have moved, or was erased other than by compaction.
  std::uint64_t moves() const { return moves_; }

  // `visit` is told the versions at `revision` of the keys in the range, by key, until it returns
  // false. REQUIRES, here and below: CanRead(revision), or revision 0 for what there is now.
  // Keys may change while these pause, unless the revision is 0.
  template <class Visit>
  Task<> Walk(std::string_view key, std::string_view end, Revision revision, Work& work,
              Visit visit) const;
  template <class Visit>
  void Walk(const KeyRange& keys, Revision revision, const Visit& visit) const {
    Work work(*this);
    Walk(keys.key, keys.end, revision, work, visit).Take();
  }
  // How many Walk() would visit. It costs about what has come and gone since `revision`, and nearly
  // nothing for revision 0.
  Task<std::uint64_t> Count(const KeyRange& keys, Revision revision, Work& work) const;

  // From the change with this id on, the first that is kept; then Versions::Next().
  const Version* ChangeFrom(const RowId& id) const;
  // The changes of one key from `revision` on, in their order. Nullopt if there are more than `max`.
  std::optional<std::vector<const Version*>> ChangesOf(std::string_view key, Revision revision,
                                                       std::size_t max) const;
  // What the key was before the revision of `change`; null if it was not there, if that is not known,
  // or if that revision has created the key again.
  const Version* Before(const Version& change) const;

  // History is kept from this revision on. 0: nothing was ever forgotten.
  Revision compacted() const { return compacted_; }
  bool keeps_history() const { return keeps_history_; }
  // REQUIRES: the revision is not above the store's.
  bool CanRead(Revision revision) const { return keeps_history_ && revision >= compacted_; }

  // ---- Rows

  // Those after this one, by id, rising. REQUIRES: their values are in memory.
  std::vector<Row> Rows(std::uint64_t after = 0) const;
  // The rows up to delta_id() that are gone since, in any order.
  const std::vector<std::uint64_t>& removed() const { return removed_; }
  // Nullopt if no history is kept.
  std::optional<HistoryRow> Kept() const;
  // Appends what happened since the last call, or since construction. `revision` is the newest.
  void TakeDelta(Revision revision, Delta& delta);
  // The same in the middle of a revision.
  void TakeRows(Delta& delta);
  // About how many rows they would add or remove.
  std::uint64_t untaken_rows() const { return appended_ + removed_.size(); }
  std::uint64_t digest() const { return digest_; }  // sum of the digests of all rows

  std::size_t size() const { return tree_.living(); }  // keys that are there
  // About the memory that keys and versions take, without their values.
  std::size_t bytes() const { return versions_.bytes() + key_bytes_; }
  // bytes(), and what it takes to delete all keys in one entry: a tombstone and a row of the checkpoint for each.
  std::size_t reserved_bytes() const {
    constexpr std::size_t kDeleteBytes = 144;
    return bytes() + kDeleteBytes * size() + live_name_bytes_;
  }
  // Not part of the state: readers restore values that were loaded.
  ValueCache& cache() const { return cache_; }
  // The rows up to this ID are in the deltas that were taken, or were there at construction.
  std::uint64_t delta_id() const { return delta_id_; }
  void SetSegmentBytes(std::size_t bytes) { versions_.SetSegmentBytes(bytes); }
  // Of the current version of each key: what the quota counts. Unlike bytes() it falls with the delete
  // itself, and is equal on all replicas.
  std::uint64_t live_bytes() const { return live_bytes_; }
  // Total size of the versions erased since construction.
  std::uint64_t erased_bytes() const { return erased_bytes_; }
  // Of versions that are only history.
  std::uint64_t past_bytes() const { return past_bytes_; }

  // Soon there will be changes to the key with this hash. Each of these calls has fetched from memory
  // what the next one reads: its place in the index, the key, and its newest version.
  void Expect(std::uint64_t hash) const { index_.FetchBucket(hash); }
  void ExpectKey(std::uint64_t hash) const {
    if (Key* const* const key = index_.Guess(hash)) Prefetch(*key, sizeof(Key) + kKeyBytesFetched);
  }
  void ExpectVersion(std::uint64_t hash) const {
    if (Key* const* const key = index_.Guess(hash)) Prefetch((*key)->newest, sizeof(Version));
  }
  static std::uint64_t HashOf(std::string_view key);

 private:
  static constexpr std::size_t kKeyBytesFetched = 32;
  // A Key, its allocation, and its places in the two indexes.
  static constexpr std::size_t kKeyOverheadBytes = 72;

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

  // The newest version at or before `revision`, which may be a delete. REQUIRES: `later` is after `revision`.
  const Version* OlderAt(const Version& later, Revision revision, Work& work) const;
  // `now` is the range's current number of keys.
  Task<std::uint64_t> CountPast(const KeyRange& keys, Revision revision, std::uint64_t now,
                                Work& work) const;
  const Key* FindKey(const Place& at) const;
  Key* MakeKey(std::string_view bytes);
  // `stored` is the row that it is loaded from, if any.
  const Version* Append(Key* key, const KeyRowView& row, const Bytes* source,
                        const RowView* stored = nullptr);
  void Erase(Version* version);
  // A key without versions.
  void Forget(Key* key);
  void SweepAt(Version* version);
  // Versions with lower ids need no order any more.
  std::uint64_t SettledBefore() const;
  std::uint64_t KeptFrom() const;
  // No row of this revision or an earlier one has a higher ID.
  std::uint64_t LastIdOf(Revision revision) const;
  const char* Load(const KeyRowView& row, const RowView& stored, Revision revision,
                   std::vector<std::pair<Key*, bool>>& keys);

  Versions versions_;
  mutable ValueCache cache_;
  std::size_t key_bytes_ = 0;
  KeyIndex<Key*, Hash> index_;
  KeyTree<Key> tree_;
  absl::btree_set<Shortcut> shortcuts_;  // the versions with is_shortcut()

  bool keeps_history_ = false;
  Revision compacted_;
  std::uint64_t sweep_ = 0;      // HistoryRow::sweep
  Version* sweep_at_ = nullptr;  // the version that this means, if it was looked up
  // Puts that made a key and deletes, in order: what counts differ by. All are after compacted_.
  std::deque<const Version*> turns_;
  std::uint64_t compacted_turns_ = 0;  // that were before them
  Revision last_change_;
  std::uint64_t moves_ = 0;
  std::uint64_t live_bytes_ = 0;
  std::size_t live_name_bytes_ = 0;
  std::uint64_t past_bytes_ = 0;
  std::uint64_t erased_bytes_ = 0;
  std::uint64_t last_carry_ = 0;    // the highest ID that a row with a carry has ever had
  std::uint64_t erased_carry_ = 0;  // HistoryRow::erased_carry

  std::uint64_t digest_ = 0;
  std::uint64_t delta_id_ = 0;          // rows up to this id are stored by earlier deltas
  std::vector<std::uint64_t> removed_;  // of those, the ones that are gone; each once
  std::uint64_t appended_ = 0;          // rows, since then
};

template <class Visit>
Task<> History::Walk(std::string_view key, std::string_view end, Revision revision, Work& work,
                     Visit visit) const {
  if (end.empty()) {
    if (const Version* const version = FindAt(key, revision)) visit(*version);
    co_return {};
  }
  const bool is_endless = end == kNoEnd;
  std::string next;
  for (auto at = tree_.From(key); !at.AtEnd();) {
    const Key* const found = at.entry();
    if (!is_endless && found->key() >= end) break;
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
      at.NextLiving();
    } else {
      at.Next();
    }
  }
  co_return {};
}

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_HISTORY_H_
