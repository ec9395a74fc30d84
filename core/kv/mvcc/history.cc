#include "core/kv/mvcc/history.h"

#include <algorithm>
#include <array>
#include <iterator>
#include <utility>

#include "core/assert.h"
#include "core/kv/command/compressed_value.h"
#include "core/kv/format/digest.h"
#include "core/kv/format/tables.h"

namespace lockstep::kv {
namespace {

// Returns why `row` cannot follow `before`, or null if it can. `before` is null if the previous version is unknown.
const char* ValidateKeyRow(const KeyRowView& row, const Version* before) {
  if (row.version == 0) {
    return before != nullptr && before->is_delete() ? "deletes a key that does not exist" : nullptr;
  }
  if (row.create_revision <= Revision{1}) return "was created before the first revision";
  if (row.create_revision > row.id.revision) return "was modified before it was created";
  const bool is_new = row.create_revision == row.id.revision;
  if (row.version < (is_new ? 1U : 2U)) return "has a version that is too small";
  if (before == nullptr) return nullptr;
  const bool follows = before->is_delete() ? row.version == 1
                                           : row.version == before->version() + 1 &&
                                                 row.create_revision == before->create_revision();
  return follows ? nullptr : "does not follow the version before it";
}

// Reads a few rows ahead, and prefetches their index entries into the CPU cache.
class RowPrefetcher {
 public:
  RowPrefetcher(const History& history, const NextRow& next) : history_(history), next_(next) {}

  const RowView* Next() {
    while (!at_end_ && read_ < returned_ + kRows) {
      const RowView* const row = next_();
      at_end_ = row == nullptr;
      if (!at_end_) Push(*row);
    }
    if (returned_ == read_) return nullptr;
    history_.PrefetchKey(At(returned_ + kRows / 2).hash);
    history_.PrefetchVersion(At(returned_ + kRows / 4).hash);
    const BufferedRow& slot = At(returned_++);
    view_ = slot.row;
    view_.content = slot.content;
    return &view_;
  }

 private:
  static constexpr std::uint64_t kRows = 16;
  struct BufferedRow {
    RowView row;
    std::string content;
    std::uint64_t hash = 0;
  };

  BufferedRow& At(std::uint64_t number) { return buffer_[number % (kRows + 1)]; }
  void Push(const RowView& row) {
    BufferedRow& slot = At(read_++);
    slot.row = row;
    slot.content.assign(row.content);
    const std::optional<KeyRowView> read = ReadKeyRow(row);
    slot.hash = read.has_value() ? History::HashOf(read->key) : 0;
    history_.PrefetchBucket(slot.hash);
  }

  const History& history_;
  const NextRow& next_;
  std::array<BufferedRow, kRows + 1> buffer_;  // the extra slot holds the row returned last
  std::uint64_t read_ = 0;
  std::uint64_t returned_ = 0;
  bool at_end_ = false;
  RowView view_;
};

}  // namespace

std::uint64_t History::HashOf(std::string_view key) { return ChecksumOf(key); }

History& History::operator=(History&& other) noexcept {
  if (this == &other) return *this;
  std::swap(versions_, other.versions_);
  std::swap(cache_, other.cache_);
  std::swap(key_bytes_, other.key_bytes_);
  std::swap(key_slots_, other.key_slots_);
  std::swap(index_, other.index_);
  std::swap(tree_, other.tree_);
  std::swap(shortcuts_, other.shortcuts_);
  std::swap(usage_, other.usage_);
  keys_created_ = other.keys_created_;
  keeps_history_ = other.keeps_history_;
  awaits_skip_ = other.awaits_skip_;
  compacted_ = other.compacted_;
  sweep_ = other.sweep_;
  sweep_at_ = std::exchange(other.sweep_at_, nullptr);
  count_changes_ = std::exchange(other.count_changes_, {});
  version_count_ = other.version_count_;
  last_change_ = other.last_change_;
  moves_ = other.moves_;
  appended_ = other.appended_;
  live_bytes_ = other.live_bytes_;
  live_key_bytes_ = other.live_key_bytes_;
  past_bytes_ = other.past_bytes_;
  erased_bytes_ = other.erased_bytes_;
  last_carry_ = other.last_carry_;
  erased_carry_ = other.erased_carry_;
  digest_ = other.digest_;
  delta_id_ = other.delta_id_;
  removed_ = std::exchange(other.removed_, {});
  return *this;
}

History::~History() {
  for (auto at = tree_.From({}); !at.AtEnd();) {
    Key* const key = at.entry();
    at.Next();
    Key::Free(key);
  }
}

void History::Unload() {
  History empty;
  empty.keeps_history_ = keeps_history_;
  empty.awaits_skip_ = awaits_skip_;
  empty.compacted_ = compacted_;
  *this = std::move(empty);
}

std::size_t History::bytes() const {
  constexpr std::size_t kShortcutBytes = 2 * sizeof(Shortcut);  // their nodes may be half empty
  // The storage has a record for each block of about 30 kB, or of one value.
  constexpr std::size_t kBlockRecordBytes = 150;
  const std::size_t blocks =
      std::min<std::size_t>((live_bytes_ + past_bytes_) / 30'000, version_count_);
  return versions_.bytes() + key_bytes_ + index_.bytes() + tree_.bytes() + count_changes_.bytes() +
         kShortcutBytes * shortcuts_.size() + kRowRecordBytes * version_count_ +
         kBlockRecordBytes * blocks + usage_.bytes();
}

// ---- Changes

const Version* History::Put(const HashedKey& at, const RowId& id, std::string_view value,
                            const Bytes* source, LeaseId lease, bool is_compressed) {
  Key* key = const_cast<Key*>(FindKey(at));
  KeyRowView row{.id = id,
                 .key = at.key,
                 .create_revision = id.revision,
                 .version = 1,
                 .lease = lease,
                 .value = value};
  if (key == nullptr) {
    key = MakeKey(at.key);
    const Version* const created = Append(key, row, source, is_compressed);
    index_.Insert(key);
    tree_.Insert(key, true);
    return created;
  }
  Version* const before = key->newest;
  if (before->is_delete()) {
    tree_.SetLive(key, true);
    return Append(key, row, source, is_compressed);
  }
  row.create_revision = before->create_revision();
  row.version = before->version() + 1;
  const Version* const put = Append(key, row, source, is_compressed);
  if (!keeps_history_) Erase(before);
  return put;
}

void History::Delete(const Key& live, const RowId& id) {
  Key* const key = const_cast<Key*>(&live);
  CORE_ASSERT(!key->newest->is_delete());
  if (!keeps_history_) {
    Erase(key->newest);
    EraseKey(key);
    return;
  }
  tree_.SetLive(key, false);
  Append(key, {.id = id, .key = key->key(), .create_revision = {}, .lease = {}, .value = {}},
         nullptr);
}

const Version* History::Replicate(const KeyRowView& row) {
  CORE_ASSERT(keeps_history_);
  Key* key = const_cast<Key*>(FindKey({row.key}));
  CORE_ASSERT(ValidateKeyRow(row, key == nullptr ? nullptr : key->newest) == nullptr);
  const bool is_live = row.version != 0;
  if (key != nullptr) {
    if (key->newest->is_delete() == is_live) tree_.SetLive(key, is_live);
    return Append(key, row, nullptr);
  }
  key = MakeKey(row.key);
  const Version* const first = Append(key, row, nullptr);
  index_.Insert(key);
  tree_.Insert(key, is_live);
  return first;
}

bool History::MayEraseKey(std::string_view key) const {
  const Key* const found = FindKey({key});
  return found == nullptr || found->newest->revision() <= compacted_;
}

void History::EraseWithVersions(std::string_view key, Work& work) {
  CORE_ASSERT(MayEraseKey(key));
  Key* const found = const_cast<Key*>(FindKey({key}));
  if (found == nullptr) return;
  for (const Version* const version : VersionsOf(key)) {
    work.Spend(1);
    Erase(const_cast<Version*>(version));
  }
  EraseKey(found);
  sweep_at_ = nullptr;
  ++moves_;
}

Key* History::MakeKey(std::string_view bytes) {
  ++keys_created_;
  key_bytes_ += Key::AllocatedBytes(bytes.size());
  key_slots_.Add(Key::AllocatedBytes(bytes.size()));
  return Key::Make(bytes);
}

const Version* History::Append(Key* key, const KeyRowView& row, const Bytes* source,
                               bool is_compressed, const RowView* stored) {
  if (key->newest != nullptr && !key->newest->is_delete()) {
    live_bytes_ -= key->newest->bytes();
    live_key_bytes_ -= key->key().size();
    past_bytes_ += key->newest->bytes();
  }
  Version* const added = versions_.Append(key, row.id, row.create_revision, row.version, row.lease);
  const auto share = [source](std::string_view bytes) {
    return source == nullptr ? Bytes::Copy(bytes) : source->Part(bytes);
  };
  if (stored != nullptr && stored->value_bytes != 0) {
    cache_.AddAbsent(added, stored->value_bytes);
    added->set_digest(stored->digest);
  } else if (is_compressed) {
    const CompressedValue value = CompressedValue::Of(row.value);
    cache_.Add(added, share(value.frame), value.size);
    added->set_digest(DigestOf(row, value.hash));
  } else if (!added->is_delete()) {
    cache_.Add(added, share(row.value), row.value.size());
    added->set_digest(DigestOf(row));
  }
  digest_ += added->digest();
  usage_.Add(*added);
  ++version_count_;
  last_change_ = row.id.revision;
  appended_ += stored == nullptr ? 1 : 0;
  (added->is_delete() ? past_bytes_ : live_bytes_) += added->bytes();
  live_key_bytes_ += added->is_delete() ? 0 : key->key().size();
  if (CarryOf(row.id) != 0) last_carry_ = std::max(last_carry_, added->row_id());
  if (keeps_history_ && row.id.revision > compacted_) count_changes_.Add(added);
  if (added->is_shortcut()) shortcuts_.insert({key->key(), row.id.revision, added->row_id()});
  return added;
}

void History::Erase(Version* version) {
  const std::uint64_t id = version->row_id();
  digest_ -= version->digest();
  usage_.Remove(*version);
  --version_count_;
  if (id <= delta_id_) removed_.push_back(id);
  const bool is_past = version->newer != nullptr || version->is_delete();
  (is_past ? past_bytes_ : live_bytes_) -= version->bytes();
  live_key_bytes_ -= is_past ? 0 : version->key->key().size();
  if (CarryOf(version->id()) != 0) erased_carry_ = std::max(erased_carry_, id);
  erased_bytes_ += version->bytes();
  moves_ += keeps_history_ ? 0 : 1;
  if (version->is_shortcut()) shortcuts_.erase({version->key->key(), version->revision(), id});
  cache_.Remove(version);
  versions_.Erase(version);
}

void History::EraseKey(Key* key) {
  tree_.Erase(key->key());
  index_.Erase(key);
  key_slots_.Remove(Key::AllocatedBytes(key->key().size()));
  key_bytes_ -= Key::AllocatedBytes(key->key().size());
  Key::Free(key);
}

void History::KeepHistory(Revision revision) {
  if (keeps_history_) return;
  keeps_history_ = true;
  compacted_ = revision > Revision{1} ? revision : Revision();
}

void History::Compact(Revision revision) {
  CORE_ASSERT(keeps_history_ && revision > compacted_);
  // Resume where the last sweep stopped, or at the previous compacted revision, whose versions it had to keep.
  sweep_ = sweep_ == 0 ? NextSweepStart() : std::min(sweep_, NextSweepStart());
  sweep_at_ = nullptr;
  compacted_ = revision;
  count_changes_.EraseUpTo(revision);
}

// Versions are visited in ID order, so a visited version has at most one predecessor left. Changes at the compacted
// revision itself stay until the next compaction, because a watch may start there.
std::size_t History::Sweep(std::size_t versions, std::size_t segment_bytes_max) {
  const std::size_t versions_max = versions;
  if (sweep_ != 0) {
    if (sweep_at_ == nullptr) sweep_at_ = versions_.First(sweep_);
    const auto is_due = [this] {
      return sweep_at_ != nullptr && sweep_at_->revision() <= compacted_;
    };
    for (; versions > 0 && is_due(); --versions) {
      Version* const next = Versions::Next(sweep_at_);
      SweepAt(sweep_at_);
      sweep_at_ = next;
    }
    sweep_ = is_due() ? sweep_at_->row_id() : 0;
    if (sweep_ == 0) sweep_at_ = nullptr;
  }
  const std::size_t visited = versions_.Defragment(MovableBefore(), segment_bytes_max);
  moves_ += visited > 0 ? 1U : 0U;
  // A sparse segment is mostly empty.
  return versions_max - versions + visited / Version::kPutBytes / 4;
}

std::uint64_t History::MovableBefore() const {
  // History may begin with the revision of the last delta, whose rows must keep their order.
  if (!keeps_history_) return delta_id_ >> kRowSubBits << kRowSubBits;
  return std::min(delta_id_, sweep_ != 0 ? std::min(sweep_, NextSweepStart()) : NextSweepStart());
}

// Returns the first row ID that the next compaction must visit. IDs start at 1.
std::uint64_t History::NextSweepStart() const {
  return std::max(RowIdOf({compacted_, 0}), std::uint64_t{1});
}

std::uint64_t History::LastIdOf(Revision revision) const {
  return std::max(RowIdOf({revision, kRowSubMax}), last_carry_);
}

void History::SweepAt(Version* version) {
  if (version->older != nullptr && version->older->revision() < compacted_) Erase(version->older);
  if (!version->is_delete() || version->revision() == compacted_) return;
  Key* const key = version->key;
  Erase(version);
  if (key->newest == nullptr) EraseKey(key);
}

// ---- Reading

void History::PrefetchGets(std::span<const std::uint64_t> hashes) const {
  for (const std::uint64_t hash : hashes) PrefetchBucket(hash);
  for (const std::uint64_t hash : hashes) PrefetchKey(hash);
  for (const std::uint64_t hash : hashes) PrefetchVersion(hash);
  for (const std::uint64_t hash : hashes) {
    if (Key* const* const key = index_.Guess(hash)) (*key)->newest->PrefetchValue();
  }
}

const Key* History::FindKey(const HashedKey& at) const {
  Key* const* const found = at.hash == 0 ? index_.Find(at.key) : index_.Find(at.key, at.hash);
  return found == nullptr ? nullptr : *found;
}

const Version* History::Find(const HashedKey& at) const {
  const Key* const key = FindKey(at);
  return key == nullptr || key->newest->is_delete() ? nullptr : key->newest;
}

const Version* History::FindAt(std::string_view key, Revision revision) const {
  if (revision == Revision()) return Find(key);
  const Key* const found = FindKey({key});
  Work work(*this);
  return found == nullptr ? nullptr : VersionAt(*found, revision, work);
}

const Version* History::OlderAt(const Version& later, Revision revision, Work& work) const {
  const Version* const next = OldestFrom(later, revision.Next(), work);
  return next == nullptr ? &later : next->older;
}

const Version* History::OldestFrom(const Version& later, Revision revision, Work& work) const {
  const Version* oldest = nullptr;
  for (const Version* version = &later; version != nullptr && version->revision() >= revision;
       version = oldest->older) {
    oldest = version;
    if (version->is_shortcut()) {
      // The key's oldest shortcut from `revision` on. It is not compacted, so First() finds it.
      oldest = versions_.First(shortcuts_.lower_bound({later.key->key(), revision, 0})->row_id);
    }
    work.Spend(1);
  }
  return oldest;
}

std::size_t History::CountWithDeleted(const KeyRange& keys) const {
  if (keys.end.empty()) return FindKey({keys.key}) == nullptr ? 0 : 1;
  return tree_.Count(keys.key,
                     keys.end == kNoEnd ? std::nullopt : std::optional<std::string_view>(keys.end));
}

Task<std::uint64_t> History::Count(const KeyRange& keys, Revision revision, Work& work) const {
  if (keys.end.empty()) return FindAt(keys.key, revision) == nullptr ? 0U : 1U;
  const bool is_unbounded = keys.end == kNoEnd;
  if (!is_unbounded && keys.end <= keys.key) return 0U;
  const std::uint64_t now = tree_.CountLive(
      keys.key, is_unbounded ? std::nullopt : std::optional<std::string_view>(keys.end));
  if (revision == Revision() || revision >= last_change_) return now;
  return CountPast(keys, revision, now, work);
}

Task<std::uint64_t> History::CountPast(const KeyRange& keys, Revision revision, std::uint64_t now,
                                       Work& work) const {
  // Changes that are made during a pause are not in `now`.
  const std::uint64_t end = count_changes_.end();
  const std::uint64_t later = end - count_changes_.FirstAfter(revision);
  std::uint64_t count = 0;
  if (later > now) {
    const auto add = [&count](const Version&) { return ++count > 0; };
    co_await Walk(keys.key, keys.end, revision, work, add);
    co_return count;
  }
  count = now;
  const bool is_unbounded = keys.end == kNoEnd;
  const Version* change = nullptr;
  for (std::uint64_t next = end - later; next < end; ++next) {
    co_await work.Pause();
    work.CountItem();
    change = count_changes_.At(next, change);
    const std::string_view key = change->key->key();
    if (key < keys.key || (!is_unbounded && key >= keys.end)) continue;
    count += change->is_delete() ? 1 : -std::uint64_t{1};
  }
  co_return count;
}

const Version* History::ChangeFrom(const RowId& id) const {
  const auto is_earlier = [&id](const Version* version) {
    return version != nullptr && version->id() < id;
  };
  // Rows of earlier revisions may have carried into this one's IDs: they are skipped in strides.
  constexpr std::uint64_t kStride = 1024;
  const Version* change = versions_.First(RowIdOf(id));
  for (const Version* ahead = change; is_earlier(ahead);
       ahead = versions_.First(ahead->row_id() + kStride)) {
    change = ahead;
  }
  while (is_earlier(change)) change = Versions::Next(change);
  return change;
}

std::vector<const Version*> History::VersionsOf(std::string_view key) const {
  std::vector<const Version*> versions;
  const Key* const found = FindKey({key});
  for (const Version* version = found == nullptr ? nullptr : found->newest; version != nullptr;
       version = version->older) {
    versions.push_back(version);
  }
  std::reverse(versions.begin(), versions.end());
  return versions;
}

// The result depends on the compacted revision, and not on the progress of the sweep.
const Version* History::Before(const Version& change) const {
  if (change.revision() <= compacted_) return nullptr;
  if (change.create_revision() == change.revision()) return nullptr;
  const Version* before = change.older;
  while (before != nullptr && before->revision() == change.revision()) before = before->older;
  return before == nullptr || before->is_delete() ? nullptr : before;
}

// ---- Rows

std::optional<History> History::FromRows(Revision revision, const std::optional<HistoryRow>& kept,
                                         const NextRow& next, std::string* error) {
  History history;
  if (kept.has_value()) {
    history.keeps_history_ = true;
    history.compacted_ = kept->compacted;
    history.sweep_ = kept->sweep;
    history.awaits_skip_ = kept->awaits_skip;
    history.erased_carry_ = kept->erased_carry;
    history.last_carry_ = kept->erased_carry;
  }
  std::vector<std::pair<Key*, bool>> keys;
  bool is_valid = true;
  std::uint64_t last_id = 0;
  RowPrefetcher ahead(history, next);
  while (const RowView* const row = ahead.Next()) {
    const std::optional<KeyRowView> read = ReadKeyRow(*row);
    if (!read.has_value()) {
      *error = "row " + std::to_string(row->id) + " cannot be decoded";
    } else if (const char* const why = row->id <= last_id
                                           ? "is out of order or duplicated"
                                           : history.Load(*read, *row, revision, keys)) {
      *error = "key row " + std::to_string(read->id.revision.value) + "." +
               std::to_string(read->id.sub) + " " + why;
    } else {
      last_id = row->id;
      continue;
    }
    is_valid = false;
    break;
  }
  if (is_valid &&
      (history.compacted_ > revision || history.sweep_ > history.LastIdOf(history.compacted_) ||
       history.erased_carry_ >> kRowSubBits > revision.value + kRowSubMax)) {
    *error = "the compacted revision is above the current revision";
    is_valid = false;
  }

  for (auto& [key, is_live] : keys) is_live = !key->newest->is_delete();
  // A merge sort needs fewer comparisons, and starts with keys that are adjacent in memory.
  std::stable_sort(keys.begin(), keys.end(),
                   [](const auto& a, const auto& b) { return a.first->key() < b.first->key(); });
  history.tree_.Build(keys);
  history.delta_id_ = history.LastIdOf(revision);
  history.cache_.Stored(history.delta_id_);
  return is_valid ? std::optional(std::move(history)) : std::nullopt;
}

// Returns an error message, or null on success. Appends a new key to `keys`.
const char* History::Load(const KeyRowView& row, const RowView& stored, Revision revision,
                          std::vector<std::pair<Key*, bool>>& keys) {
  if (row.id.revision > revision) return "is newer than the state's revision";
  const Key* const found = FindKey({row.key});
  if (found != nullptr && !keeps_history_) return "has the key of another row";
  if (const char* const why = ValidateKeyRow(row, found == nullptr ? nullptr : found->newest)) {
    return why;
  }
  if (row.version == 0 && stored.value_bytes != 0) return "is a tombstone with a value";
  if (row.version == 0 && !keeps_history_) return "is a tombstone, but no history is kept";

  Key* const key = found == nullptr ? MakeKey(row.key) : const_cast<Key*>(found);
  Append(key, row, nullptr, /*is_compressed=*/false, &stored);
  if (found == nullptr) {
    index_.Insert(key);
    keys.emplace_back(key, true);
  }
  return nullptr;
}

std::vector<Row> History::Rows(std::uint64_t after) const {
  std::vector<const Version*> versions;
  for (auto at = tree_.From({}); !at.AtEnd(); at.Next()) {
    for (const Version* version = at.entry()->newest;
         version != nullptr && version->row_id() > after; version = version->older) {
      versions.push_back(version);
    }
  }
  std::sort(versions.begin(), versions.end(),
            [](const Version* a, const Version* b) { return a->row_id() < b->row_id(); });
  std::vector<Row> rows;
  rows.reserve(versions.size());
  for (const Version* version : versions) rows.push_back(ToRow(version->view(version->value())));
  return rows;
}

std::optional<HistoryRow> History::ToHistoryRow() const {
  return keeps_history_ ? std::optional(HistoryRow{compacted_, sweep_, erased_carry_, awaits_skip_})
                        : std::nullopt;
}

void History::TakeRows(Delta& delta) {
  std::sort(removed_.begin(), removed_.end());
  delta.removed.insert(delta.removed.end(), removed_.begin(), removed_.end());
  removed_.clear();
  for (const Version* version = versions_.First(delta_id_ + 1); version != nullptr;
       version = Versions::Next(version)) {
    delta.added.push_back(ToRow(version->view({})));
    if (version->value_size() > 0) {
      delta.values.push_back(
          {version->row_id(), version->value_or_frame(), version->value_size(), version->digest()});
    }
    delta_id_ = version->row_id();
  }
  appended_ = 0;
}

void History::TakeDelta(Revision revision, Delta& delta) {
  TakeRows(delta);
  delta_id_ = LastIdOf(revision);
}

}  // namespace lockstep::kv
