#include "core/kv/mvcc/value_cache.h"

#include <utility>

#include "core/assert.h"
#include "core/kv/mvcc/versions.h"

namespace lockstep::kv {

void ValueCache::Add(Version* version, Bytes value) {
  if (!value.empty()) {
    version->SetCached(&unstored_.emplace_back(CachedValue{version, std::move(value)}));
  }
}

void ValueCache::AddAbsent(Version* version, std::size_t size) {
  version->SetAbsent(size);
  ++absent_;
}

void ValueCache::Restore(const Version& version, Bytes value) {
  CORE_ASSERT(!version.has_value() && value.size() == version.value_size());
  --absent_;
  AddStored({const_cast<Version*>(&version), std::move(value)});
}

void ValueCache::Remove(Version* version) {
  if (CachedValue* const cached = version->cached()) {
    bytes_ -= cached->is_stored ? cached->value.size() : 0;
    cached->owner = nullptr;
    cached->value = {};
  } else if (!version->has_value()) {
    --absent_;
  }
}

void ValueCache::AddStored(CachedValue value) {
  value.is_stored = true;
  bytes_ += kOverheadBytes + value.value.size();
  CachedValue& kept = stored_.emplace_back(std::move(value));
  kept.owner->SetCached(&kept);
}

void ValueCache::Trim(std::uint64_t bytes_max) {
  // A checkpoint releases many values at once. No single call should pay for all of them, but the calls must keep
  // up with any rate of writes.
  for (std::size_t left = 2048 + unstored_.size() / 16; left > 0 && !unstored_.empty(); --left) {
    CachedValue& first = unstored_.front();
    if (first.owner != nullptr) {
      if (first.owner->row_id() > stored_id_) break;
      AddStored(std::move(first));
    }
    unstored_.pop_front();
  }
  while (bytes_ > bytes_max) {
    CachedValue first = std::move(stored_.front());
    stored_.pop_front();
    bytes_ -= kOverheadBytes + first.value.size();
    if (first.owner == nullptr) continue;
    if (std::exchange(first.was_read, false)) {
      AddStored(std::move(first));
    } else {
      first.owner->SetAbsent(first.value.size());
      ++absent_;
    }
  }
}

}  // namespace lockstep::kv
