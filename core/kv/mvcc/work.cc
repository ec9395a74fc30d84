#include "core/kv/mvcc/work.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "core/base/compression.h"
#include "core/kv/mvcc/history.h"

namespace lockstep::kv {

void Work::FetchValue(const Version& version, Bytes* to) {
  if (!version.has_value()) {
    missing_.insert({version.row_id(), {&version, history_.moves(), version.value_size(), to}});
    missing_bytes_ += version.value_size();
    Spend(2);
  } else if (to != nullptr) {
    *to = history_.cache().Read(version);
    SpendBytes(version.is_compressed() ? to->size() : 0);
  }
}

void Work::Fill(const Version& version, KeyValue* to, bool with_value) {
  const std::uint64_t bytes = version.key->key().size() + (with_value ? version.value_size() : 0);
  if (!MayAddToResult(bytes, 1)) return;
  result_bytes_left_ -= bytes + kResultKeyValueBytes;
  *to = version.ToKeyValue(/*with_value=*/false);
  if (with_value) FetchValue(version, &to->value);
}

void Work::Resume(std::uint64_t slice) {
  CORE_ASSERT(state_ != State::kRunning && !is_loading());
  slice_ = slice;
  state_ = State::kRunning;
  paused_.resume();
}

std::vector<std::uint64_t> Work::TakeMissing() {
  // A small value may cost a block of its own.
  constexpr std::uint64_t kValueBytesMin = 4096;
  std::vector<std::uint64_t> rows;
  std::uint64_t taken = 0;
  for (auto next = missing_.upper_bound(last_taken_);
       next != missing_.end() && taken < limits_.load_bytes; ++next) {
    if (std::exchange(last_taken_, next->first) == next->first) continue;
    rows.push_back(next->first);
    taken += std::max<std::uint64_t>(next->second.bytes, kValueBytesMin);
  }
  loads_in_flight_ += rows.empty() ? 0U : 1U;
  return rows;
}

bool Work::Loaded(std::span<const std::uint64_t> rows, std::span<const Bytes> values) {
  CORE_ASSERT(rows.size() == values.size() && loads_in_flight_ > 0);
  bool has_all = true;
  for (std::size_t i = 0; i < rows.size(); ++i) {
    const auto [first, end] = missing_.equal_range(rows[i]);
    CORE_ASSERT(first != end);
    const std::size_t size = first->second.bytes;
    const Bytes plain =
        values[i].size() < size ? Decompress(values[i].view(), size).value_or(Bytes()) : values[i];
    if (plain.size() != size) {
      has_all = false;
      continue;
    }
    for (auto each = first; each != end; ++each) {
      const Missing& missing = each->second;
      if (missing.to != nullptr) *missing.to = plain;
      if (missing.moves == history_.moves() && !missing.version->has_value()) {
        history_.cache().Restore(*missing.version, values[i]);
      }
      missing_bytes_ -= missing.bytes;
    }
    missing_.erase(first, end);
  }
  if (--loads_in_flight_ == 0) last_taken_ = 0;
  return has_all;
}

}  // namespace lockstep::kv
