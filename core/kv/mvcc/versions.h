// The index of the store's keys: all their versions, one after the other as they were written. Their values
// are in core/kv/mvcc/value_cache.h, or only on disk.
//
// Versions lie in segments of 256 KiB. One that is erased leaves its place empty; segments that are
// mostly empty are given back, after what is left in them was moved together (Tidy()). So memory
// follows the data, whoever lives on.

#ifndef LOCKSTEP_CORE_KV_MVCC_VERSIONS_H_
#define LOCKSTEP_CORE_KV_MVCC_VERSIONS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <string_view>
#include <utility>

#include "core/bytes.h"
#include "core/kv/bounds.h"
#include "core/kv/format/tables.h"
#include "core/kv/mvcc/value_cache.h"
#include "core/kv/types.h"

namespace lockstep::kv {

class Version;

// Of this many consecutive versions of a key, one is indexed by revision.
inline constexpr std::uint64_t kVersionsPerShortcut = 32;

// A key that has versions. Its bytes follow it in memory; it never moves.
class Key {
 public:
  static Key* Make(std::string_view bytes);
  static void Free(Key* key);

  std::string_view key() const { return {reinterpret_cast<const char*>(this + 1), size_}; }

  Version* newest = nullptr;

 private:
  explicit Key(std::size_t size) : size_(size) {}

  std::size_t size_;
};

// What a put or a delete has made of a key. It moves when Versions::Tidy() is called.
class Version {
 public:
  Version* older = nullptr;  // of the same key; null if there is none, or it is erased
  Version* newer = nullptr;
  Key* key = nullptr;        // null once it is erased
  std::uint64_t digest = 0;  // the store's own business

  std::uint64_t row_id() const { return row_id_; }
  RowId id() const { return KeyRowIdOf(row_id_, has_carry_ != 0 ? carry() : 0); }
  Revision revision() const { return id().revision; }
  Revision create_revision() const { return {create_revision_}; }
  // Puts since the key was made; 0 if this is a delete.
  std::uint64_t version() const { return version_; }
  bool is_delete() const { return version_ == 0; }
  bool is_shortcut() const { return ordinal_ == kVersionsPerShortcut - 1; }
  LeaseId lease() const;
  std::size_t value_size() const {
    return cached() != nullptr ? cached()->value.size() : value_ >> 1;
  }
  // Whether its value is in memory. An empty one always is.
  bool has_value() const { return (value_ & 1U) == 0; }
  // REQUIRES, for these four: has_value(), if the value is asked for.
  const Bytes& value() const;
  const Bytes& ReadValue() const;  // the cache notes that it was used
  KeyRowView view() const;
  KeyValue ToKeyValue(bool with_value = true) const;
  // What it counts towards quotas, without its key.
  std::size_t bytes() const { return room() + value_size(); }

 private:
  friend class Versions;
  friend class ValueCache;
  Version() = default;

  CachedValue* cached() const {
    // NOLINTNEXTLINE(performance-no-int-to-ptr): a tagged pointer
    return has_value() ? reinterpret_cast<CachedValue*>(value_) : nullptr;
  }
  void SetCached(CachedValue* cached) { value_ = reinterpret_cast<std::uintptr_t>(cached); }
  void SetAbsent(std::size_t size) { value_ = size << 1 | 1U; }

  // A version is followed by a word for its lease and one for its carry, if it has them.
  std::size_t extra_bytes() const {
    return (has_lease_ != 0 ? 8U : 0U) + (has_carry_ != 0 ? 8U : 0U);
  }
  std::uint32_t carry() const;                                          // REQUIRES: has_carry_
  std::size_t room() const { return sizeof(Version) + extra_bytes(); }  // in its segment

  // A CachedValue*, null for an empty value; or, with the lowest bit set, twice the size of an absent one.
  std::uintptr_t value_ = 0;
  std::uint64_t row_id_ = 0;
  std::uint64_t create_revision_ : 47 = 0;
  std::uint64_t place_ : 15 = 0;  // from where its segment begins, in eight bytes
  std::uint64_t has_lease_ : 1 = 0;
  std::uint64_t version_ : 48 = 0;
  std::uint64_t has_carry_ : 1 = 0;
  std::uint64_t ordinal_ : 8 = 0;  // among the key's versions, modulo kVersionsPerShortcut
};
static_assert(sizeof(Version) == 64);

class Versions {
 public:
  Versions() = default;
  Versions(Versions&& other) noexcept { *this = std::move(other); }
  Versions& operator=(Versions&& other) noexcept;
  Versions(const Versions&) = delete;
  Versions& operator=(const Versions&) = delete;
  ~Versions();

  // The size of new segments. One version always fits. REQUIRES: at most kSegmentBytes.
  void SetSegmentBytes(std::size_t bytes);

  // Adds a version as the key's newest, with an empty value.
  // REQUIRES: RowIdOf(id) is greater than that of every version before it.
  Version* Append(Key* key, const RowId& id, Revision create_revision, std::uint64_t version,
                  LeaseId lease);

  // Takes it out from between its neighbours.
  void Erase(Version* version);

  // The first version, in the order of ids, whose id is at least `row_id`, and the one after another;
  // null if there is none. REQUIRES: neither was below what Tidy() was told.
  Version* First(std::uint64_t row_id);
  const Version* First(std::uint64_t row_id) const {
    return const_cast<Versions*>(this)->First(row_id);
  }
  static Version* Next(Version* version);
  static const Version* Next(const Version* version) { return Next(const_cast<Version*>(version)); }

  // Gives a mostly empty segment back; false if there is none. It may move versions whose ids are below
  // `row_id`: they have no order from then on.
  bool Tidy(std::uint64_t row_id);

  // That are taken from the system. Of the memory that still takes versions, only
  // what they have counts: a little data is not to look like much.
  std::size_t bytes() const;

 private:
  struct Segment;
  struct List {
    Segment* first = nullptr;
    Segment* last = nullptr;  // the one that still takes versions
  };
  // The last id in a segment that is mostly empty, or 0 if it has no order, and the segment's number.
  using Sparse = std::pair<std::uint64_t, std::uint64_t>;

  static Segment* SegmentOf(const Version* version);
  static Version* LivingFrom(Segment* segment, std::size_t place);
  // Memory for so many bytes at the end of the list.
  Version* Room(List& list, std::size_t bytes);
  void Move(Version* from);
  void Closed(Segment* segment);
  void Free(Segment* segment);
  void FreeAll();

  List ordered_;                                   // versions in the order of their ids
  List settled_;                                   // those that were moved
  std::map<std::uint64_t, Segment*> by_first_id_;  // of ordered_
  std::map<Sparse, Segment*> sparse_;
  std::uint64_t last_number_ = 0;
  std::size_t segment_bytes_ = kSegmentBytes;
  std::size_t bytes_ = 0;  // of segments
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_VERSIONS_H_
