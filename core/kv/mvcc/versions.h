// An arena for the versions of all keys, in write order. Their values are in the ValueCache, or only on disk. Each
// version is stored as a row, whose ID packs its revision and its position in that revision. The carry is the part of a
// very large position that overflows into the revision's bits.
//
// Versions are allocated in segments of 256 KiB. Erasing one leaves a hole. Defragment() moves the remaining versions
// out of a sparse segment and frees it, so that memory stays proportional to the data.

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
#include "core/kv/mvcc/key_index.h"
#include "core/kv/mvcc/value_cache.h"
#include "core/kv/types.h"

namespace lockstep::kv {

class Version;

// Every Nth version of a key is indexed by revision, which bounds the cost of reading an old revision.
inline constexpr std::uint64_t kVersionsPerShortcut = 32;

// A key that has versions. Its bytes follow it in memory; it never moves.
class Key {
 public:
  static Key* Make(std::string_view bytes);
  static void Free(Key* key);
  // The memory of a key with a name of `length` bytes, as jemalloc rounds it up.
  static std::size_t AllocatedBytes(std::size_t length);

  std::string_view key() const { return {reinterpret_cast<const char*>(this + 1), size_}; }

  Version* newest = nullptr;

 private:
  explicit Key(std::size_t size) : size_(size) {}

  std::size_t size_;
};

// The state of a key after a put or a delete. Versions::Defragment() may move it.
class Version {
 public:
  Version* older = nullptr;  // of the same key; null if there is none, or it is erased
  Version* newer = nullptr;
  Key* key = nullptr;  // null once it is erased

  // The size of a put without a lease. A tombstone takes only sizeof(Version).
  static constexpr std::size_t kPutBytes = 64;

  std::uint64_t row_id() const { return row_id_; }
  RowId id() const { return KeyRowIdOf(row_id_, has_carry_ != 0 ? carry() : 0); }
  Revision revision() const { return id().revision; }
  Revision create_revision() const { return {is_delete() ? 0 : create_revision_}; }
  // The number of puts since the key was created; 0 for a tombstone.
  std::uint64_t version() const { return version_; }
  bool is_delete() const { return version_ == 0; }
  bool is_shortcut() const { return ordinal_ == kVersionsPerShortcut - 1; }
  LeaseId lease() const;
  // The digest of its row. A tombstone computes it each time.
  std::uint64_t digest() const;
  // REQUIRES: !is_delete().
  void set_digest(std::uint64_t digest) { put().digest = digest; }
  std::size_t value_size() const {
    return cached() != nullptr ? cached()->size : tagged_value() >> 1;
  }
  // Returns true if the value is in memory. An empty value always is.
  bool has_value() const { return (tagged_value() & 1U) == 0; }
  // Returns true if the value is in memory only as a Zstandard frame.
  bool is_compressed() const {
    return cached() != nullptr && cached()->value.size() < cached()->size;
  }
  void PrefetchValue() const {
    if (cached() != nullptr) Prefetch(cached()->value.view().data(), 1);
  }
  // Returns the version's row, with the given value.
  KeyRowView view(std::string_view value) const;
  // REQUIRES, for these three: has_value(), unless `with_value` is false.
  Bytes value() const;
  Bytes value_or_frame() const;
  KeyValue ToKeyValue(bool with_value = true) const;
  // The size that counts towards the quota, without the key.
  std::size_t bytes() const { return kPutBytes + extra_bytes() + value_size(); }

 private:
  friend class Versions;
  friend class ValueCache;
  Version() = default;

  // These follow a put in memory, and then a word for its lease and one for its carry, if it has them.
  struct PutFields {
    // A CachedValue*, null for an empty value; or, with the lowest bit set, twice the size of an absent one.
    std::uintptr_t value = 0;
    std::uint64_t digest = 0;
  };
  PutFields& put() { return *reinterpret_cast<PutFields*>(this + 1); }
  const PutFields& put() const { return *reinterpret_cast<const PutFields*>(this + 1); }
  std::uintptr_t tagged_value() const { return is_delete() ? 0 : put().value; }

  CachedValue* cached() const {
    // NOLINTNEXTLINE(performance-no-int-to-ptr): a tagged pointer
    return has_value() ? reinterpret_cast<CachedValue*>(tagged_value()) : nullptr;
  }
  void SetCached(CachedValue* cached) { put().value = reinterpret_cast<std::uintptr_t>(cached); }
  void SetAbsent(std::size_t size) { put().value = size << 1 | 1U; }

  std::size_t extra_bytes() const {
    return (has_lease_ != 0 ? 8U : 0U) + (has_carry_ != 0 ? 8U : 0U);
  }
  std::uint32_t carry() const;  // REQUIRES: has_carry_
  // Its size in its segment.
  std::size_t slot_bytes() const {
    return is_delete() ? sizeof(Version) : kPutBytes + extra_bytes();
  }

  std::uint64_t row_id_ = 0;
  std::uint64_t create_revision_ : 47 = 0;  // a tombstone keeps its carry here
  std::uint64_t offset_ : 15 = 0;           // from the start of the segment, in 8-byte words
  std::uint64_t has_lease_ : 1 = 0;
  std::uint64_t version_ : 48 = 0;
  std::uint64_t has_carry_ : 1 = 0;
  std::uint64_t ordinal_ : 8 = 0;  // among the key's versions, modulo kVersionsPerShortcut
};
static_assert(sizeof(Version) + 16 == Version::kPutBytes);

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

  // Unlinks the version from its key's chain, and frees its slot.
  void Erase(Version* version);

  // First() returns the first version whose ID is at least `row_id`, and Next() the successor in ID order. Both return
  // null at the end. REQUIRES: the ID is not below any that was passed to Defragment().
  Version* First(std::uint64_t row_id);
  const Version* First(std::uint64_t row_id) const {
    return const_cast<Versions*>(this)->First(row_id);
  }
  static Version* Next(Version* version);
  static const Version* Next(const Version* version) { return Next(const_cast<Version*>(version)); }
  // The calls of Next() on this thread. The simulator compares them with the work that a replica counts.
  static std::uint64_t scanned();

  // A version's position in its segment, which is more compact than a pointer. Until a version is moved, segment
  // numbers and offsets ascend with the ID.
  using Offset = std::uint16_t;
  static Offset OffsetOf(const Version* version) { return static_cast<Offset>(version->offset_); }
  // These take any version of the segment. Numbers start at 1.
  static std::uint64_t SegmentNumber(const Version* member);
  static const Version* FirstOfSegment(const Version* member);
  static const Version* AtOffset(const Version* member, Offset offset);

  // Frees one sparse segment, and returns how many of its bytes it has visited: 0 if there is none. Stops after about
  // `bytes_max`; the next call then continues with that segment. May move versions whose IDs are below `row_id`, which
  // First() and Next() then no longer find. REQUIRES: bytes_max > 0.
  std::size_t Defragment(std::uint64_t row_id, std::size_t bytes_max);
  // Whether Defragment() has stopped within a segment.
  bool is_defragmenting() const { return draining_ != nullptr; }
  bool has_sparse_segment() const { return !sparse_.empty(); }

  // The allocated memory. Open segments count only with their live versions, so that a small store reports a small
  // size.
  std::size_t bytes() const;

 private:
  struct Segment;
  struct List {
    Segment* first = nullptr;
    Segment* last = nullptr;  // the open segment, which receives new versions
  };
  // A sparse segment's last ID, or 0 if it is unordered, and its number.
  using Sparse = std::pair<std::uint64_t, std::uint64_t>;

  static Segment* SegmentOf(const Version* version);
  static Version* FirstLiveFrom(Segment* segment, std::size_t offset);
  // Allocates `bytes` at the end of the list.
  Version* Allocate(List& list, std::size_t bytes);
  void Move(Version* from);
  void ReclaimIfSparse(Segment* segment);
  void Free(Segment* segment);
  void FreeAll();

  List ordered_;                                   // versions in the order of their IDs
  List moved_;                                     // versions that Defragment() has moved
  std::map<std::uint64_t, Segment*> by_first_id_;  // of ordered_
  std::map<Sparse, Segment*> sparse_;
  Segment* draining_ = nullptr;     // the segment in which Defragment() has stopped
  std::size_t drained_offset_ = 0;  // where it continues
  std::uint64_t last_number_ = 0;
  std::size_t segment_bytes_ = kSegmentBytes;
  std::size_t bytes_ = 0;  // of segments
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_VERSIONS_H_
