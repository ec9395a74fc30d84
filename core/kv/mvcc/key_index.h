// A hash table from keys to rows (any objects that have a key), which avoids the cache miss per level of a tree lookup.
//
// It grows and shrinks by one bucket at a time (linear hashing, Litwin 1980), so that no put takes long. Full buckets
// overflow into an ordered map, so that chosen collisions cannot make it slow. It has no iterator, so the hash order
// affects no result.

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

namespace lockstep::kv {

// A CPU cache hint. It reads nothing, so `bytes` may reach beyond the object. REQUIRES: 0 < bytes <= 64.
inline void Prefetch(const void* begin, std::size_t bytes) {
  __builtin_prefetch(begin);
  __builtin_prefetch(static_cast<const char*>(begin) + bytes - 1);
  // Otherwise gcc treats the function as free of effects, and drops its calls.
  asm volatile("");
}

// `RowPtr` is a pointer-like type; a row's key() must not move while it is indexed. `Hash` maps keys to 64 bits.
template <class RowPtr, class Hash>
class KeyIndex {
 public:
  // Returns the row of `key`, or null. The pointer is valid until the next change.
  const RowPtr* Find(std::string_view key) const { return Find(key, Hash()(key)); }
  const RowPtr* Find(std::string_view key, std::uint64_t hash) const {
    if (buckets_ == 0) return nullptr;
    const Bucket& bucket = At(BucketOf(hash));
    for (std::size_t i = 0; i < bucket.size; ++i) {
      if (bucket.tags[i] == TagOf(hash) && bucket.rows[i]->key() == key) return &bucket.rows[i];
    }
    if (!bucket.has_overflow) return nullptr;
    const auto found = overflow_.find({Reversed(hash), key});
    return found == overflow_.end() ? nullptr : &found->second;
  }

  // Prefetches the bucket that Find() will read.
  void PrefetchBucket(std::uint64_t hash) const {
    if (buckets_ != 0) Prefetch(&At(BucketOf(hash)), sizeof(Bucket));
  }
  // Returns the row that probably has this hash, or null. Reads only the bucket.
  const RowPtr* Guess(std::uint64_t hash) const {
    if (buckets_ == 0) return nullptr;
    const Bucket& bucket = At(BucketOf(hash));
    for (std::size_t i = 0; i < bucket.size; ++i) {
      if (bucket.tags[i] == TagOf(hash)) return &bucket.rows[i];
    }
    return nullptr;
  }

  // The memory of the table, without its rows.
  std::size_t bytes() const {
    constexpr std::size_t kMapNodeBytes = 64;
    return buckets_ * sizeof(Bucket) + overflow_.size() * kMapNodeBytes;
  }

  // REQUIRES: there is no row with this key.
  void Insert(RowPtr row) {
    if (size_ >= buckets_ * kRowsAverage) Grow();
    size_ += 1;
    Place(row);
  }

  // REQUIRES: the row is in the index.
  void Erase(RowPtr row) {
    size_ -= 1;
    if (size_ < (buckets_ - 1) * kRowsAverageMin) Shrink();
    const std::uint64_t hash = Hash()(row->key());
    Bucket& bucket = At(BucketOf(hash));
    for (std::size_t i = 0; i < bucket.size; ++i) {
      if (bucket.rows[i] == row) {
        bucket.Remove(i);
        return;
      }
    }
    overflow_.erase({Reversed(hash), row->key()});
  }

 private:
  // A bucket fills one cache line.
  struct alignas(64) Bucket {
    static constexpr std::size_t kRowsMax = 7;

    bool Add(std::uint64_t hash, RowPtr row) {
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
    bool has_overflow : 1 = false;  // overflow_ may have rows of this bucket
    std::array<std::uint8_t, kRowsMax> tags{};
    std::array<RowPtr, kRowsMax> rows{};
  };
  // Buckets that are not split yet hold up to twice the average.
  static constexpr std::size_t kRowsAverage = 3;
  static constexpr std::size_t kRowsAverageMin = 2;
  static constexpr std::size_t kChunk = 64;
  using Chunk = std::array<Bucket, kChunk>;
  // The bit-reversed hash, and the key. A bucket's rows share the low bits of their hashes, so they sort together.
  using OverflowKey = std::pair<std::uint64_t, std::string_view>;

  static std::uint8_t TagOf(std::uint64_t hash) { return static_cast<std::uint8_t>(hash >> 56); }

  static std::uint64_t Reversed(std::uint64_t bits) {
    bits = (bits & 0x5555555555555555) << 1 | (bits >> 1 & 0x5555555555555555);
    bits = (bits & 0x3333333333333333) << 2 | (bits >> 2 & 0x3333333333333333);
    bits = (bits & 0x0f0f0f0f0f0f0f0f) << 4 | (bits >> 4 & 0x0f0f0f0f0f0f0f0f);
    return std::byteswap(bits);
  }

  Bucket& At(std::size_t number) { return (*chunks_[number / kChunk])[number % kChunk]; }
  const Bucket& At(std::size_t number) const {
    return (*chunks_[number / kChunk])[number % kChunk];
  }

  // Returns the bucket number: the low bits of the hash, or one bit fewer if that bucket does not exist yet.
  std::size_t BucketOf(std::uint64_t hash) const {
    const std::uint64_t mask = std::bit_ceil(buckets_) - 1;
    const std::uint64_t number = hash & mask;
    return number < buckets_ ? number : number & mask >> 1;
  }

  void Place(RowPtr row) {
    const std::uint64_t hash = Hash()(row->key());
    Bucket& bucket = At(BucketOf(hash));
    if (!bucket.Add(hash, row)) {
      overflow_.emplace(OverflowKey(Reversed(hash), row->key()), row);
      bucket.has_overflow = true;
    }
  }

  // Merges the last bucket into the one from which it was split. REQUIRES: there are at least two.
  void Shrink() {
    buckets_ -= 1;
    const Bucket last = std::exchange(At(buckets_), {});
    if (buckets_ % kChunk == 0) chunks_.pop_back();
    for (std::size_t i = 0; i < last.size; ++i) Place(last.rows[i]);
    if (last.has_overflow) DrainOverflow(buckets_ - std::bit_floor(buckets_));
  }

  // Adds a bucket by splitting an existing one.
  void Grow() {
    const std::size_t added = buckets_;
    if (added % kChunk == 0) chunks_.push_back(std::make_unique<Chunk>());
    buckets_ += 1;
    if (added == 0) return;
    const std::size_t split = added - std::bit_floor(added);
    Bucket& from = At(split);
    for (std::size_t i = from.size; i-- > 0;) {
      const std::uint64_t hash = Hash()(from.rows[i]->key());
      if (BucketOf(hash) != added) continue;
      At(added).Add(hash, from.rows[i]);
      from.Remove(i);
    }
    if (!from.has_overflow) return;
    DrainOverflow(split);
    DrainOverflow(added);
  }

  // Moves the bucket's rows back from overflow_ until the bucket is full.
  void DrainOverflow(std::size_t number) {
    Bucket& bucket = At(number);
    bucket.has_overflow = false;
    auto next = overflow_.lower_bound({Reversed(number), {}});
    while (next != overflow_.end() && BucketOf(Reversed(next->first.first)) == number) {
      if (!bucket.Add(Reversed(next->first.first), next->second)) {
        bucket.has_overflow = true;
        return;
      }
      next = overflow_.erase(next);
    }
  }

  std::size_t size_ = 0;
  std::size_t buckets_ = 0;
  std::vector<std::unique_ptr<Chunk>> chunks_;
  std::map<OverflowKey, RowPtr> overflow_;  // rows whose buckets are full
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MVCC_KEY_INDEX_H_
