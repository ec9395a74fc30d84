#include "core/kv/mvcc/value_cache.h"

#include <utility>

#include "core/assert.h"
#include "core/kv/mvcc/versions.h"

namespace lockstep::kv {

void ValueCache::Add(Version* version, Bytes value, std::size_t size) {
  if (!value.empty()) {
    version->SetCached(&unstored_.emplace_back(
        CachedValue{version, std::move(value), static_cast<std::uint32_t>(size)}));
  }
}

void ValueCache::AddAbsent(Version* version, std::size_t size) {
  version->SetAbsent(size);
  ++absent_;
}

void ValueCache::Restore(const Version& version, Bytes value) {
  CORE_ASSERT(!version.has_value() && value.size() <= version.value_size());
  --absent_;
  AddStored({const_cast<Version*>(&version), std::move(value),
             static_cast<std::uint32_t>(version.value_size())});
}

void ValueCache::Remove(Version* version) {
  if (CachedValue* const cached = version->cached()) {
    bytes_ -= cached->is_stored ? cached->value.size() : 0;
    emptied_ += cached->is_stored ? 1 : 0;
    cached->owner = nullptr;
    cached->value = {};
  } else if (!version->has_value()) {
    --absent_;
  }
}

Bytes ValueCache::Read(const Version& version) {
  constexpr std::size_t kDecompressedMax = 128;
  constexpr std::uint64_t kDecompressedBytesMax = 2 << 20;
  if (CachedValue* const cached = version.cached()) cached->was_read = true;
  if (!version.is_compressed()) return version.value();
  for (const auto& [id, value] : decompressed_) {
    if (id == version.row_id()) return value;
  }
  for (; decompressed_.size() == kDecompressedMax || decompressed_bytes_ > kDecompressedBytesMax;
       decompressed_.pop_back()) {
    decompressed_bytes_ -= decompressed_.back().second.size();
  }
  decompressed_bytes_ += version.value_size();
  return decompressed_.emplace_front(version.row_id(), version.value()).second;
}

void ValueCache::AddStored(CachedValue value) {
  value.is_stored = true;
  bytes_ += kOverheadBytes + value.value.size();
  CachedValue& kept = stored_.emplace_back(std::move(value));
  kept.owner->SetCached(&kept);
}

void ValueCache::EvictIfStored(Version* version) {
  if (version != nullptr && version->cached() != nullptr && version->cached()->is_stored) {
    const std::size_t size = version->value_size();
    Remove(version);
    AddAbsent(version, size);
  }
}

void ValueCache::Trim(std::uint64_t bytes_max) {
  for (; decompressed_bytes_ > bytes_max / 2; decompressed_.pop_back()) {
    decompressed_bytes_ -= decompressed_.back().second.size();
  }
  // A checkpoint releases many values at once. No single call should pay for all of them, but the calls must keep
  // up with any rate of writes.
  for (std::size_t left = 2048 + unstored_.size() / 16; left > 0 && !unstored_.empty(); --left) {
    CachedValue& first = unstored_.front();
    if (first.owner != nullptr) {
      if (first.owner->row_id() > stored_id_) break;
      if (bytes_ > bytes_max / 4) EvictIfStored(first.owner->older);
      AddStored(std::move(first));
    }
    unstored_.pop_front();
    // A deque keeps the table of blocks of its largest size.
    if (unstored_.empty()) std::deque<CachedValue>().swap(unstored_);
  }
  // The slots of erased values leave only at the front. Once they are most, the values before them move to the back.
  for (std::size_t moves = 0; bytes_ > bytes_max ||
                              (!stored_.empty() && stored_.front().owner == nullptr) ||
                              (2 * emptied_ > stored_.size() && moves++ < 256);) {
    const bool fits = bytes_ <= bytes_max;
    CachedValue first = std::move(stored_.front());
    stored_.pop_front();
    bytes_ -= kOverheadBytes + first.value.size();
    if (first.owner == nullptr) {
      --emptied_;
    } else if (fits || (std::exchange(first.was_read, false) && first.owner->newer == nullptr)) {
      AddStored(std::move(first));
    } else {
      first.owner->SetAbsent(first.size);
      ++absent_;
    }
  }
}

}  // namespace lockstep::kv
