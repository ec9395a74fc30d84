// The values of keys that are in memory. All others are only in state.db, and are loaded when they are needed
// (core/kv/mvcc/work.h).
//
// A new value stays until a checkpoint has stored it. Stored values are evicted first in, first out, with a second
// chance for those that were read. Once a quarter of the cache is used, a value is also evicted when its successor is
// stored, since only lagging watches and reads of old revisions need it.
// What is cached is not part of the replicated state.

#ifndef LOCKSTEP_CORE_KV_MVCC_VALUE_CACHE_H_
#define LOCKSTEP_CORE_KV_MVCC_VALUE_CACHE_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <utility>

#include "core/bytes.h"

namespace lockstep::kv {

class Version;  // a key's state after one put or delete; stored as one row (record)

struct CachedValue {
  Version* owner = nullptr;  // null once the version is erased
  Bytes value;               // or its Zstandard frame, if this is shorter than `size`
  std::uint32_t size = 0;
  bool was_read = false;
  bool is_stored = false;
};

class ValueCache {
 public:
  // The memory of a value beyond its size: its CachedValue and its allocation.
  static constexpr std::uint64_t kOverheadBytes = 80;

  // Gives a new version its value of `size` bytes, or a shorter frame. REQUIRES: versions are added in ID order.
  void Add(Version* version, Bytes value, std::size_t size);
  // Records that the version has a value of this size that is only in state.db.
  void AddAbsent(Version* version, std::size_t size);
  // Caches a loaded value or frame. REQUIRES: `value` belongs to the version; !version.has_value().
  void Restore(const Version& version, Bytes value);
  void Remove(Version* version);
  // Returns the plain value, and marks it as recently used. REQUIRES: version.has_value().
  Bytes Read(const Version& version);

  // Records that state.db durably holds the rows up to this ID.
  void Stored(std::uint64_t row_id) { stored_id_ = row_id; }
  // Evicts stored values until they take at most `bytes_max`.
  void Trim(std::uint64_t bytes_max);

  // Memory used by stored values, as of the last Trim() or Restore().
  std::uint64_t bytes() const { return bytes_; }
  // Whether the value of every version is in memory.
  bool has_all() const { return absent_ == 0; }
  // For recounts.
  std::uint64_t absent() const { return absent_; }
  const std::deque<CachedValue>& stored() const { return stored_; }

 private:
  void AddStored(CachedValue value);
  void EvictIfStored(Version* version);

  // Versions point to the elements: a deque never moves them.
  std::deque<CachedValue> unstored_;
  std::deque<CachedValue> stored_;
  // The last values that Read() decompressed, with their row IDs. Watches and clients tend to read the same ones.
  std::deque<std::pair<std::uint64_t, Bytes>> decompressed_;
  std::uint64_t decompressed_bytes_ = 0;
  std::uint64_t stored_id_ = 0;
  std::size_t emptied_ = 0;   // elements of stored_ without an owner
  std::uint64_t bytes_ = 0;   // of stored_
  std::uint64_t absent_ = 0;  // the number of values that are only on disk
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_VALUE_CACHE_H_
