#include "core/kv/versions.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <iterator>
#include <memory>
#include <new>

#include "core/assert.h"

namespace lockstep::kv {
namespace {

constexpr std::size_t kWord = 8;
// A search for an id walks through about so much of a segment.
constexpr std::size_t kMarkBytes = 4096;

// Moving what lives in a segment costs as much as it frees where this share of it lives.
constexpr std::size_t kWorthKeepingPercent = 60;

constexpr std::size_t RoundedUp(std::size_t bytes) { return (bytes + kWord - 1) / kWord * kWord; }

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

LeaseId Version::lease() const {
  LeaseId lease;
  if (has_lease_ != 0) std::memcpy(&lease.value, this + 1, sizeof(lease.value));
  return lease;
}

std::uint32_t Version::carry() const {
  std::uint32_t stored = 0;
  std::memcpy(&stored, content() - kWord, sizeof(stored));
  return stored;
}

std::string_view Version::value() const {
  return is_outside_ != 0 ? outside().view() : std::string_view(content(), size_);
}

KeyRowView Version::view() const {
  return {.id = id(),
          .key = key->key(),
          .create_revision = create_revision(),
          .version = version(),
          .lease = lease(),
          .value = value()};
}

KeyValue Version::ToKeyValue(bool with_value) const {
  KeyValue key_value;
  key_value.key = key->key();
  if (with_value) key_value.value = is_outside_ != 0 ? outside() : Bytes::Copy(value());
  key_value.create_revision = create_revision();
  key_value.mod_revision = revision();
  key_value.version = version();
  key_value.lease = lease();
  return key_value;
}

std::size_t Version::room() const {
  return sizeof(Version) + extra_bytes() + (is_outside_ != 0 ? sizeof(Bytes) : RoundedUp(size_));
}

// Versions follow it.
struct Versions::Segment {
  static Segment* Make(std::size_t bytes) {
    std::shared_ptr<char[]> memory(new char[bytes]);
    char* const begin = memory.get();
    return new (begin)
        Segment{.memory = std::move(memory), .size = static_cast<std::uint32_t>(bytes)};
  }
  static void Release(Segment* segment) {
    const std::shared_ptr<char[]> memory = std::move(segment->memory);
    segment->~Segment();
  }

  std::shared_ptr<char[]> memory;  // that this lies in; values may share it
  Segment* previous = nullptr;
  Segment* next = nullptr;
  std::uint64_t number = 0;
  std::uint64_t first_id = 0;  // the last two: of ordered_ alone
  std::uint64_t last_id = 0;
  std::uint32_t size = 0;                // bytes
  std::uint32_t used = sizeof(Segment);  // the same
  std::uint32_t living = 0;              // the same, of versions that are not erased
  std::uint32_t wanted = 0;              // the same, of the values that Share() is asked for
  bool is_ordered = false;
  bool is_sparse = false;  // it is in sparse_
  // Of ordered_ alone: the places of a version in each kMarkBytes, in words.
  std::uint16_t mark_count = 0;
  std::array<std::uint16_t, kSegmentBytes / kMarkBytes + 1> marks{};

  Version* At(std::size_t place) {
    return reinterpret_cast<Version*>(reinterpret_cast<char*>(this) + place);
  }
  // A place before which all versions have lower ids. Erased versions keep theirs.
  std::size_t PlaceBefore(std::uint64_t row_id) {
    const auto after = std::partition_point(
        marks.begin(), marks.begin() + mark_count,
        [&](std::uint16_t mark) { return At(mark * kWord)->row_id() <= row_id; });
    return after == marks.begin() ? sizeof(Segment) : *std::prev(after) * kWord;
  }
  Sparse sparse() const { return {is_ordered ? last_id : 0, number}; }
};

Versions::Segment* Versions::SegmentOf(const Version* version) {
  const char* const at = reinterpret_cast<const char*>(version);
  return reinterpret_cast<Segment*>(const_cast<char*>(at - version->place_ * kWord));
}

Versions& Versions::operator=(Versions&& other) noexcept {
  if (this == &other) return *this;
  FreeAll();
  ordered_ = std::exchange(other.ordered_, {});
  settled_ = std::exchange(other.settled_, {});
  by_first_id_ = std::exchange(other.by_first_id_, {});
  sparse_ = std::exchange(other.sparse_, {});
  last_number_ = other.last_number_;
  segment_bytes_ = other.segment_bytes_;
  bytes_ = std::exchange(other.bytes_, 0);
  outside_bytes_ = std::exchange(other.outside_bytes_, 0);
  return *this;
}

Versions::~Versions() { FreeAll(); }

void Versions::FreeAll() {
  for (const List& list : {ordered_, settled_}) {
    for (Segment* segment = list.first; segment != nullptr;) {
      for (Version* version = LivingFrom(segment, sizeof(Segment)); version != nullptr;
           version = LivingFrom(segment, version->place_ * kWord + version->room())) {
        if (version->is_outside_ != 0) version->outside().~Bytes();
      }
      Segment::Release(std::exchange(segment, segment->next));
    }
  }
}

Version* Versions::Append(Key* key, const RowId& id, Revision create_revision,
                          std::uint64_t version, LeaseId lease, std::string_view value,
                          const Bytes* source) {
  const std::uint64_t row_id = RowIdOf(id);
  const std::uint32_t carry = CarryOf(id);
  CORE_ASSERT(ordered_.last == nullptr || row_id > ordered_.last->last_id);
  Version shape;
  shape.row_id_ = row_id;
  shape.create_revision_ = create_revision.value;
  shape.version_ = version;
  shape.has_lease_ = lease == LeaseId() ? 0 : 1;
  shape.has_carry_ = carry == 0 ? 0 : 1;
  shape.is_outside_ = value.size() > Version::kInsideMax ? 1 : 0;
  shape.size_ = shape.is_outside_ != 0 ? 0 : value.size();

  Version* const to = Room(ordered_, shape.room());
  Segment* const segment = ordered_.last;
  if (segment->first_id == 0) {
    segment->first_id = row_id;
    by_first_id_.emplace_hint(by_first_id_.end(), row_id, segment);
  }
  segment->last_id = row_id;
  if (to->place_ * kWord >= segment->mark_count * kMarkBytes) {
    segment->marks[segment->mark_count++] = static_cast<std::uint16_t>(to->place_);
  }

  shape.place_ = to->place_;
  new (to) Version(shape);
  if (lease != LeaseId())
    std::memcpy(static_cast<void*>(to + 1), &lease.value, sizeof(lease.value));
  if (carry != 0) std::memcpy(to->content() - kWord, &carry, sizeof(carry));
  if (to->is_outside_ != 0) {
    new (to->content()) Bytes(source == nullptr ? Bytes::Copy(value) : source->Part(value));
    outside_bytes_ += value.size();
  } else {
    value.copy(to->content(), value.size());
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
  if (version->is_outside_ != 0) {
    outside_bytes_ -= version->value().size();
    version->outside().~Bytes();
  }
  Segment* const segment = SegmentOf(version);
  segment->living -= static_cast<std::uint32_t>(version->room());
  if (segment != ordered_.last && segment != settled_.last) Closed(segment);
}

void Versions::SetSegmentBytes(std::size_t bytes) {
  CORE_ASSERT(bytes <= kSegmentBytes);
  segment_bytes_ = bytes;
}

std::size_t Versions::bytes() const {
  std::size_t bytes = bytes_ + outside_bytes_;
  for (const List* const list : {&ordered_, &settled_}) {
    if (list->last != nullptr) bytes -= list->last->size - list->last->living;
  }
  return bytes;
}

Version* Versions::First(std::uint64_t row_id) {
  auto after = by_first_id_.upper_bound(row_id);
  Segment* segment = after == by_first_id_.begin() ? ordered_.first : std::prev(after)->second;
  for (; segment != nullptr; segment = segment->next) {
    if (segment->last_id < row_id) continue;
    Version* version = LivingFrom(segment, segment->PlaceBefore(row_id));
    while (version != nullptr && version->row_id_ < row_id) {
      version = LivingFrom(segment, version->place_ * kWord + version->room());
    }
    if (version != nullptr) return version;
  }
  return nullptr;
}

Version* Versions::Next(Version* version) {
  Segment* segment = SegmentOf(version);
  Version* next = LivingFrom(segment, version->place_ * kWord + version->room());
  while (next == nullptr) {
    segment = segment->next;
    if (segment == nullptr) return nullptr;
    next = LivingFrom(segment, sizeof(Segment));
  }
  return next;
}

std::vector<KeyValue> Versions::Share(const std::vector<const Version*>& versions) const {
  // An answer keeps at most eight times the memory that copies of its values would take.
  const std::size_t worth_sharing = segment_bytes_ / 8;
  std::size_t inside_bytes = 0;
  for (const Version* version : versions) inside_bytes += version->size_;
  const bool may_share = inside_bytes >= worth_sharing;
  if (may_share) {
    for (const Version* version : versions) SegmentOf(version)->wanted = 0;
    for (const Version* version : versions) SegmentOf(version)->wanted += version->size_;
  }
  std::vector<KeyValue> shared;
  shared.reserve(versions.size());
  for (const Version* version : versions) {
    const Segment* const segment = SegmentOf(version);
    const bool shares = may_share && version->is_outside_ == 0 && segment->wanted >= worth_sharing;
    shared.push_back(version->ToKeyValue(!shares));
    if (shares) shared.back().value = Bytes::Within(segment->memory, version->value());
  }
  return shared;
}

// The first version that is not erased, from this place in the segment on.
Version* Versions::LivingFrom(Segment* segment, std::size_t place) {
  while (place < segment->used) {
    Version* const version = segment->At(place);
    if (version->key != nullptr) return version;
    place += version->room();
  }
  return nullptr;
}

Version* Versions::Room(List& list, std::size_t bytes) {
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
    if (full != nullptr) Closed(full);
  }
  Version* const room = new (segment->At(segment->used)) Version();
  room->place_ = segment->used / kWord;
  segment->used += static_cast<std::uint32_t>(bytes);
  segment->living += static_cast<std::uint32_t>(bytes);
  return room;
}

// A segment that takes no more has fewer living versions than before.
void Versions::Closed(Segment* segment) {
  if (segment->living == 0) {
    Free(segment);
  } else if (!segment->is_sparse && segment->living * 100 < segment->used * kWorthKeepingPercent) {
    segment->is_sparse = true;
    sparse_.emplace(segment->sparse(), segment);
  }
}

void Versions::Free(Segment* segment) {
  List& list = segment->is_ordered ? ordered_ : settled_;
  (segment->previous == nullptr ? list.first : segment->previous->next) = segment->next;
  (segment->next == nullptr ? list.last : segment->next->previous) = segment->previous;
  if (segment->is_ordered) by_first_id_.erase(segment->first_id);
  if (segment->is_sparse) sparse_.erase(segment->sparse());
  bytes_ -= segment->size;
  Segment::Release(segment);
}

void Versions::Tidy(std::uint64_t row_id) {
  if (sparse_.empty() || sparse_.begin()->first.first >= row_id) return;
  Segment* const segment = sparse_.begin()->second;
  for (std::size_t place = sizeof(Segment); place < segment->used;) {
    Version* const version = segment->At(place);
    place += version->room();
    if (version->key != nullptr) Move(version);
  }
  Free(segment);
}

void Versions::Move(Version* from) {
  Version* const to = Room(settled_, from->room());
  const std::uint64_t place = to->place_;
  new (to) Version(*from);
  to->place_ = place & 0x7fff;
  std::memcpy(static_cast<void*>(to + 1), from + 1, from->extra_bytes());
  if (from->is_outside_ != 0) {
    Bytes& outside = *reinterpret_cast<Bytes*>(from->content());
    new (to->content()) Bytes(std::exchange(outside, {}));
    outside.~Bytes();
  } else {
    std::memcpy(to->content(), from->content(), from->size_);
  }
  (to->newer == nullptr ? to->key->newest : to->newer->older) = to;
  if (to->older != nullptr) to->older->newer = to;
}

}  // namespace lockstep::kv
