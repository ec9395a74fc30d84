#include "core/kv/mvcc/versions.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <iterator>
#include <new>

#include "core/assert.h"
#include "core/base/compression.h"
#include "core/kv/format/digest.h"

namespace lockstep::kv {
namespace {

constexpr std::size_t kWord = 8;
// A search for an ID scans about this many bytes of a segment.
constexpr std::size_t kMarkBytes = 4096;

// A segment with a smaller share of live bytes is worth defragmenting.
constexpr std::size_t kSparsePercent = 60;

constinit thread_local std::uint64_t versions_scanned = 0;

}  // namespace

Key* Key::Make(std::string_view bytes) {
  void* const memory = ::operator new(sizeof(Key) + bytes.size());
  Key* const key = new (memory) Key(bytes.size());
  bytes.copy(reinterpret_cast<char*>(key + 1), bytes.size());
  return key;
}

void Key::Free(Key* key) {
  key->~Key();
  ::operator delete(key);
}

std::size_t Key::AllocatedBytes(std::size_t length) {
  const std::size_t bytes = sizeof(Key) + length;
  const std::size_t step = std::max<std::size_t>(16, std::bit_floor(bytes) / 4);
  return (bytes + step - 1) & ~(step - 1);
}

std::uint64_t Version::digest() const { return is_delete() ? DigestOf(view({})) : put().digest; }

LeaseId Version::lease() const {
  LeaseId lease;
  if (has_lease_ != 0) std::memcpy(&lease.value, &put() + 1, sizeof(lease.value));
  return lease;
}

std::uint32_t Version::carry() const {
  if (is_delete()) return static_cast<std::uint32_t>(create_revision_);
  std::uint32_t stored = 0;
  std::memcpy(&stored, reinterpret_cast<const char*>(this) + slot_bytes() - kWord, sizeof(stored));
  return stored;
}

Bytes Version::value_or_frame() const {
  CORE_ASSERT(has_value());
  return cached() == nullptr ? Bytes() : cached()->value;
}

Bytes Version::value() const {
  if (!is_compressed()) return value_or_frame();
  std::optional<Bytes> plain = Decompress(cached()->value.view(), cached()->size);
  CORE_ASSERT(plain.has_value());  // the frame was verified when it entered the cache
  return *std::move(plain);
}

KeyRowView Version::view(std::string_view value) const {
  return {.id = id(),
          .key = key->key(),
          .create_revision = create_revision(),
          .version = version(),
          .lease = lease(),
          .value = value};
}

KeyValue Version::ToKeyValue(bool with_value) const {
  KeyValue key_value;
  key_value.key = key->key();
  if (with_value) key_value.value = value();
  key_value.create_revision = create_revision();
  key_value.mod_revision = revision();
  key_value.version = version();
  key_value.lease = lease();
  return key_value;
}

// The header of a segment. Its versions follow it in memory.
struct Versions::Segment {
  static Segment* Make(std::size_t bytes) {
    return new (::operator new(bytes)) Segment{.size = static_cast<std::uint32_t>(bytes)};
  }
  static void Release(Segment* segment) {
    segment->~Segment();
    ::operator delete(segment);
  }

  Segment* previous = nullptr;
  Segment* next = nullptr;
  std::uint64_t number = 0;
  std::uint64_t first_id = 0;  // both IDs are set only if is_ordered
  std::uint64_t last_id = 0;
  std::uint32_t size = 0;                // bytes
  std::uint32_t used = sizeof(Segment);  // bytes
  std::uint32_t live_bytes = 0;          // bytes of versions that are not erased
  bool is_ordered = false;
  bool is_sparse = false;  // it is in sparse_
  // If is_ordered: the offset, in words, of one version per kMarkBytes.
  std::uint16_t mark_count = 0;
  std::array<std::uint16_t, kSegmentBytes / kMarkBytes + 1> marks{};

  Version* At(std::size_t offset) {
    return reinterpret_cast<Version*>(reinterpret_cast<char*>(this) + offset);
  }
  // Returns an offset before which all versions have lower IDs. Erased versions keep their IDs.
  std::size_t OffsetBefore(std::uint64_t row_id) {
    const auto after = std::partition_point(
        marks.begin(), marks.begin() + mark_count,
        [&](std::uint16_t mark) { return At(mark * kWord)->row_id() <= row_id; });
    return after == marks.begin() ? sizeof(Segment) : *std::prev(after) * kWord;
  }
  Sparse sparse() const { return {is_ordered ? last_id : 0, number}; }
};

Versions::Segment* Versions::SegmentOf(const Version* version) {
  const char* const at = reinterpret_cast<const char*>(version);
  return reinterpret_cast<Segment*>(const_cast<char*>(at - version->offset_ * kWord));
}

Versions& Versions::operator=(Versions&& other) noexcept {
  if (this == &other) return *this;
  FreeAll();
  ordered_ = std::exchange(other.ordered_, {});
  moved_ = std::exchange(other.moved_, {});
  by_first_id_ = std::exchange(other.by_first_id_, {});
  sparse_ = std::exchange(other.sparse_, {});
  draining_ = std::exchange(other.draining_, nullptr);
  drained_offset_ = other.drained_offset_;
  last_number_ = other.last_number_;
  segment_bytes_ = other.segment_bytes_;
  bytes_ = std::exchange(other.bytes_, 0);
  return *this;
}

Versions::~Versions() { FreeAll(); }

void Versions::FreeAll() {
  for (const List& list : {ordered_, moved_}) {
    for (Segment* segment = list.first; segment != nullptr;) {
      Segment::Release(std::exchange(segment, segment->next));
    }
  }
}

Version* Versions::Append(Key* key, const RowId& id, Revision create_revision,
                          std::uint64_t version, LeaseId lease) {
  const std::uint64_t row_id = RowIdOf(id);
  const std::uint32_t carry = CarryOf(id);
  CORE_ASSERT(ordered_.last == nullptr || row_id > ordered_.last->last_id);
  Version header;
  header.row_id_ = row_id;
  header.create_revision_ = version == 0 ? carry : create_revision.value;
  header.version_ = version;
  header.has_lease_ = lease == LeaseId() ? 0 : 1;
  header.has_carry_ = carry == 0 ? 0 : 1;
  if (key->newest != nullptr) header.ordinal_ = (key->newest->ordinal_ + 1U) % kVersionsPerShortcut;

  Version* const to = Allocate(ordered_, header.slot_bytes());
  Segment* const segment = ordered_.last;
  if (segment->first_id == 0) {
    segment->first_id = row_id;
    by_first_id_.emplace_hint(by_first_id_.end(), row_id, segment);
  }
  segment->last_id = row_id;
  if (to->offset_ * kWord >= segment->mark_count * kMarkBytes) {
    segment->marks[segment->mark_count++] = static_cast<std::uint16_t>(to->offset_);
  }

  header.offset_ = to->offset_;
  new (to) Version(header);
  if (!to->is_delete()) new (to + 1) Version::PutFields();
  if (lease != LeaseId())
    std::memcpy(static_cast<void*>(&to->put() + 1), &lease.value, sizeof(lease.value));
  if (carry != 0 && !to->is_delete()) {
    std::memcpy(reinterpret_cast<char*>(to) + to->slot_bytes() - kWord, &carry, sizeof(carry));
  }
  to->key = key;
  to->older = key->newest;
  if (to->older != nullptr) to->older->newer = to;
  key->newest = to;
  return to;
}

void Versions::Erase(Version* version) {
  (version->newer == nullptr ? version->key->newest : version->newer->older) = version->older;
  if (version->older != nullptr) version->older->newer = version->newer;
  version->key = nullptr;
  Segment* const segment = SegmentOf(version);
  segment->live_bytes -= static_cast<std::uint32_t>(version->slot_bytes());
  if (segment != ordered_.last && segment != moved_.last) ReclaimIfSparse(segment);
}

void Versions::SetSegmentBytes(std::size_t bytes) {
  CORE_ASSERT(bytes <= kSegmentBytes);
  segment_bytes_ = bytes;
}

std::size_t Versions::bytes() const {
  std::size_t bytes = bytes_;
  for (const List* const list : {&ordered_, &moved_}) {
    if (list->last != nullptr) bytes -= list->last->size - list->last->live_bytes;
  }
  return bytes;
}

Version* Versions::First(std::uint64_t row_id) {
  auto after = by_first_id_.upper_bound(row_id);
  Segment* segment = after == by_first_id_.begin() ? ordered_.first : std::prev(after)->second;
  for (; segment != nullptr; segment = segment->next) {
    if (segment->last_id < row_id) continue;
    Version* version = FirstLiveFrom(segment, segment->OffsetBefore(row_id));
    while (version != nullptr && version->row_id_ < row_id) {
      version = FirstLiveFrom(segment, version->offset_ * kWord + version->slot_bytes());
    }
    if (version != nullptr) return version;
  }
  return nullptr;
}

std::uint64_t Versions::scanned() { return versions_scanned; }

Version* Versions::Next(Version* version) {
  ++versions_scanned;
  Segment* segment = SegmentOf(version);
  Version* next = FirstLiveFrom(segment, version->offset_ * kWord + version->slot_bytes());
  while (next == nullptr) {
    segment = segment->next;
    if (segment == nullptr) return nullptr;
    next = FirstLiveFrom(segment, sizeof(Segment));
  }
  return next;
}

std::uint64_t Versions::SegmentNumber(const Version* member) { return SegmentOf(member)->number; }

const Version* Versions::FirstOfSegment(const Version* member) {
  return FirstLiveFrom(SegmentOf(member), sizeof(Segment));
}

const Version* Versions::AtOffset(const Version* member, Offset offset) {
  return SegmentOf(member)->At(offset * kWord);
}

// Returns the first version at or after `offset` that is not erased.
Version* Versions::FirstLiveFrom(Segment* segment, std::size_t offset) {
  while (offset < segment->used) {
    Version* const version = segment->At(offset);
    if (version->key != nullptr) return version;
    offset += version->slot_bytes();
  }
  return nullptr;
}

Version* Versions::Allocate(List& list, std::size_t bytes) {
  Segment* segment = list.last;
  if (segment == nullptr ||
      segment->used + bytes > std::min<std::size_t>(segment->size, segment_bytes_)) {
    Segment* const full = segment;
    segment = Segment::Make(std::max(segment_bytes_, sizeof(Segment) + bytes));
    bytes_ += segment->size;
    segment->number = ++last_number_;
    segment->is_ordered = &list == &ordered_;
    segment->previous = full;
    (full == nullptr ? list.first : full->next) = segment;
    list.last = segment;
    if (full != nullptr) ReclaimIfSparse(full);
  }
  Version* const slot = new (segment->At(segment->used)) Version();
  slot->offset_ = segment->used / kWord;
  segment->used += static_cast<std::uint32_t>(bytes);
  segment->live_bytes += static_cast<std::uint32_t>(bytes);
  return slot;
}

// Frees a closed segment if it is empty, or queues it for Defragment() if it is sparse.
void Versions::ReclaimIfSparse(Segment* segment) {
  if (segment->live_bytes == 0) {
    Free(segment);
  } else if (!segment->is_sparse && segment->live_bytes * 100 < segment->used * kSparsePercent) {
    segment->is_sparse = true;
    sparse_.emplace(segment->sparse(), segment);
  }
}

void Versions::Free(Segment* segment) {
  List& list = segment->is_ordered ? ordered_ : moved_;
  (segment->previous == nullptr ? list.first : segment->previous->next) = segment->next;
  (segment->next == nullptr ? list.last : segment->next->previous) = segment->previous;
  if (segment->is_ordered) by_first_id_.erase(segment->first_id);
  if (segment->is_sparse) sparse_.erase(segment->sparse());
  if (segment == draining_) draining_ = nullptr;
  bytes_ -= segment->size;
  Segment::Release(segment);
}

std::size_t Versions::Defragment(std::uint64_t row_id, std::size_t bytes_max) {
  if (draining_ == nullptr) {
    if (sparse_.empty() || sparse_.begin()->first.first >= row_id) return 0;
    draining_ = sparse_.begin()->second;
    drained_offset_ = sizeof(Segment);
  }
  std::size_t visited = 0;
  while (draining_->live_bytes > 0 && visited < bytes_max) {
    Version* const version = draining_->At(drained_offset_);
    drained_offset_ += version->slot_bytes();
    visited += version->slot_bytes();
    if (version->key != nullptr) Move(version);
  }
  if (draining_->live_bytes == 0) Free(draining_);
  return visited;
}

void Versions::Move(Version* from) {
  Version* const to = Allocate(moved_, from->slot_bytes());
  const std::uint64_t offset = to->offset_;
  new (to) Version(*from);
  to->offset_ = offset & 0x7fff;
  std::memcpy(static_cast<void*>(to + 1), from + 1, from->slot_bytes() - sizeof(Version));
  if (CachedValue* const cached = to->cached()) cached->owner = to;
  (to->newer == nullptr ? to->key->newest : to->newer->older) = to;
  if (to->older != nullptr) to->older->newer = to;
  from->key = nullptr;
  SegmentOf(from)->live_bytes -= static_cast<std::uint32_t>(from->slot_bytes());
}

}  // namespace lockstep::kv
