#include "core/kv/value_set.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"

namespace lockstep::kv {

void ValueSet::Begin(ValueCache* cache, std::uint64_t bytes_max) {
  CORE_ASSERT(!is_loading());
  cache_ = cache;
  bytes_ = 0;
  bytes_max_ = bytes_max;
  has_lost_value_ = false;
  present_.clear();
  missing_.clear();
  taken_ = 0;
}

bool ValueSet::Require(const Version& version) {
  const std::size_t size = version.value_size();
  bytes_ += size;
  if (is_too_large()) return false;
  if (size == 0) return true;
  if (!version.has_value()) {
    const auto held = held_.find(version.row_id());
    if (held == held_.end() || held->second.size() != size) {
      has_lost_value_ = has_lost_value_ || held != held_.end();
      missing_.push_back({version.row_id(), size});
      return false;
    }
    cache_->Restore(version, held->second);
  }
  present_.push_back(&version);
  return true;
}

void ValueSet::Hold() {
  held_.clear();
  for (const Version* version : std::exchange(present_, {})) {
    held_.emplace(version->row_id(), version->value());
  }
  // In the order of rows, each block of state.db is read once.
  std::sort(missing_.begin(), missing_.end());
  missing_.erase(std::unique(missing_.begin(), missing_.end()), missing_.end());
  outstanding_ = missing_.size();
}

std::vector<std::uint64_t> ValueSet::TakeMissing(std::uint64_t bytes) {
  // A small value may cost a block of its own.
  constexpr std::uint64_t kValueBytesMin = 4096;
  std::vector<std::uint64_t> rows;
  for (std::uint64_t taken = 0; taken_ < missing_.size() && taken < bytes; ++taken_) {
    rows.push_back(missing_[taken_].row);
    taken += std::max<std::uint64_t>(missing_[taken_].bytes, kValueBytesMin);
  }
  return rows;
}

void ValueSet::Loaded(std::span<const std::uint64_t> rows, std::vector<Bytes> values) {
  CORE_ASSERT(rows.size() == values.size() && rows.size() <= outstanding_);
  for (std::size_t i = 0; i < rows.size(); ++i) held_[rows[i]] = std::move(values[i]);
  outstanding_ -= rows.size();
}

}  // namespace lockstep::kv
