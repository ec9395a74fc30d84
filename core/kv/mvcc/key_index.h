// Finds the rows of keys: a hash table, because comparing keys on the way through a tree waits for
// memory at each step.
//
// It grows by one bucket at a time (linear hashing, Litwin 1980), so that no put takes long. What a
// bucket has no room for goes to an ordered map, so that nobody who chooses keys with equal hashes
// makes it slow. It is never walked through: no order of hashes gets out.

#ifndef LOCKSTEP_CORE_KV_MVCC_KEY_INDEX_H_
#define LOCKSTEP_CORE_KV_MVCC_KEY_INDEX_H_

#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "core/kv/mvcc/prefetch.h"

namespace lockstep::kv {

// `Place` leads to a row, as a pointer does; the row's key() must not move while it is here. `Hash`
// turns keys into 64 bits.
template <class Place, class Hash>
class KeyIndex {
 public:
  // The row of `key`; null if there is none. The pointer holds until the next change.
  const Place* Find(std::string_view key) const { return Find(key, Hash()(key)); }
  // The same for whoever knows the key's hash.
  const Place* Find(std::string_view key, std::uint64_t hash) const {
    if (buckets_ == 0) return nullptr;
    const Bucket& bucket = At(NumberOf(hash));
    for (std::size_t i = 0; i < bucket.size; ++i) {
      if (bucket.tags[i] == TagOf(hash) && bucket.rows[i]->key() == key) return &bucket.rows[i];
    }
    if (!bucket.has_more) return nullptr;
    const auto found = others_.find({Reversed(hash), key});
    return found == others_.end() ? nullptr : &found->second;
  }

  // Has fetched from memory what Find() will look at: the bucket.
  void FetchBucket(std::uint64_t hash) const {
    if (buckets_ != 0) Prefetch(&At(NumberOf(hash)), sizeof(Bucket));
  }
  // The row that most likely has this hash, by the bucket alone; null if it has none.
  const Place* Guess(std::uint64_t hash) const {
    if (buckets_ == 0) return nullptr;
    const Bucket& bucket = At(NumberOf(hash));
    for (std::size_t i = 0; i < bucket.size; ++i) {
      if (bucket.tags[i] == TagOf(hash)) return &bucket.rows[i];
    }
    return nullptr;
  }

  // Makes room for so many rows. Without it, rows are read again each time their bucket is divided.
  void Reserve(std::size_t rows) {
    while (buckets_ * kRowsAverage < rows) Grow();
  }

  // REQUIRES: there is no row with this key.
  void Insert(Place row) {
    if (size_ >= buckets_ * kRowsAverage) Grow();
    size_ += 1;
    const std::uint64_t hash = Hash()(row->key());
    Bucket& bucket = At(NumberOf(hash));
    if (!bucket.Add(hash, row)) {
      others_.emplace(Other(Reversed(hash), row->key()), row);
      bucket.has_more = true;
    }
  }

  // REQUIRES: it is here.
  void Erase(Place row) {
    size_ -= 1;
    const std::uint64_t hash = Hash()(row->key());
    Bucket& bucket = At(NumberOf(hash));
    for (std::size_t i = 0; i < bucket.size; ++i) {
      if (bucket.rows[i] == row) {
        bucket.Remove(i);
        return;
      }
    }
    others_.erase({Reversed(hash), row->key()});
  }

 private:
  // As large as what a processor reads at once.
  struct alignas(64) Bucket {
    static constexpr std::size_t kRowsMax = 7;

    bool Add(std::uint64_t hash, Place row) {
      if (size == kRowsMax) return false;
      tags[size] = TagOf(hash);
      rows[size] = row;
      size += 1;
      return true;
    }
    void Remove(std::size_t at) {
      size -= 1;
      tags[at] = tags[size];
      rows[at] = rows[size];
    }

    std::uint8_t size : 7 = 0;
    bool has_more : 1 = false;  // others_ may have rows of this bucket
    std::array<std::uint8_t, kRowsMax> tags{};
    std::array<Place, kRowsMax> rows{};
  };
  // Buckets that are not divided yet have up to twice as many.
  static constexpr std::size_t kRowsAverage = 2;
  static constexpr std::size_t kChunk = 64;
  using Chunk = std::array<Bucket, kChunk>;
  // The bits of the hash from the last to the first, and the key. A bucket's rows have the last bits
  // of their hashes in common: so they follow each other.
  using Other = std::pair<std::uint64_t, std::string_view>;

  static std::uint8_t TagOf(std::uint64_t hash) { return static_cast<std::uint8_t>(hash >> 56); }

  static std::uint64_t Reversed(std::uint64_t bits) {
    bits = (bits & 0x5555555555555555) << 1 | (bits >> 1 & 0x5555555555555555);
    bits = (bits & 0x3333333333333333) << 2 | (bits >> 2 & 0x3333333333333333);
    bits = (bits & 0x0f0f0f0f0f0f0f0f) << 4 | (bits >> 4 & 0x0f0f0f0f0f0f0f0f);
    return __builtin_bswap64(bits);
  }

  Bucket& At(std::size_t number) { return (*chunks_[number / kChunk])[number % kChunk]; }
  const Bucket& At(std::size_t number) const {
    return (*chunks_[number / kChunk])[number % kChunk];
  }

  // The last bits of the hash that name a bucket; one less where that is not there yet.
  std::size_t NumberOf(std::uint64_t hash) const {
    const std::uint64_t mask = std::bit_ceil(buckets_) - 1;
    const std::uint64_t number = hash & mask;
    return number < buckets_ ? number : number & mask >> 1;
  }

  // Adds a bucket, and gives it its part of the one that had its rows so far.
  void Grow() {
    const std::size_t added = buckets_;
    if (added % kChunk == 0) chunks_.push_back(std::make_unique<Chunk>());
    buckets_ += 1;
    if (added == 0) return;
    const std::size_t divided = added - std::bit_floor(added);
    Bucket& from = At(divided);
    for (std::size_t i = from.size; i-- > 0;) {
      const std::uint64_t hash = Hash()(from.rows[i]->key());
      if (NumberOf(hash) != added) continue;
      At(added).Add(hash, from.rows[i]);
      from.Remove(i);
    }
    if (!from.has_more) return;
    TakeBack(divided);
    TakeBack(added);
  }

  // Moves rows from others_ to the bucket as long as it has room.
  void TakeBack(std::size_t number) {
    Bucket& bucket = At(number);
    bucket.has_more = false;
    auto next = others_.lower_bound({Reversed(number), {}});
    while (next != others_.end() && NumberOf(Reversed(next->first.first)) == number) {
      if (!bucket.Add(Reversed(next->first.first), next->second)) {
        bucket.has_more = true;
        return;
      }
      next = others_.erase(next);
    }
  }

  std::size_t size_ = 0;
  std::size_t buckets_ = 0;
  std::vector<std::unique_ptr<Chunk>> chunks_;
  std::map<Other, Place> others_;  // rows that their buckets have no room for
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_KEY_INDEX_H_
