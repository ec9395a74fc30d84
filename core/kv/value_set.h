// The values that one request, log entry or watch needs.
//
// An attempt names them. If all are in memory, the work is done at once, on the current state. Otherwise the set
// holds on to those that are, the others are loaded, and the next attempt starts over. So no result depends on what
// is cached, and a load that races with a write or a compaction is at worst wasted.

#ifndef LOCKSTEP_CORE_KV_VALUE_SET_H_
#define LOCKSTEP_CORE_KV_VALUE_SET_H_

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "absl/container/btree_map.h"
#include "core/bytes.h"
#include "core/kv/value_cache.h"
#include "core/kv/versions.h"

namespace lockstep::kv {

class ValueSet {
 public:
  // Begins an attempt. The versions must not change before Hold(). REQUIRES: !is_loading().
  void Begin(ValueCache* cache, std::uint64_t bytes_max);
  // Adds the version's value to the attempt, and returns whether it is in memory now.
  bool Require(const Version& version);
  // Ends an attempt whose missing values are to be loaded.
  void Hold();

  // ---- Of the attempt so far

  bool is_complete() const { return missing_.empty() && !is_too_large(); }
  // Further values are ignored then.
  bool is_too_large() const { return bytes_ > bytes_max_; }
  std::uint64_t bytes() const { return bytes_; }
  void SetBytesMax(std::uint64_t bytes) { bytes_max_ = bytes; }
  // A value is needed that a load did not find.
  bool has_lost_value() const { return has_lost_value_; }

  // ---- Loading, after Hold()

  // The rows of the next values to load, ascending: about `bytes` of them. Empty if all were asked for.
  std::vector<std::uint64_t> TakeMissing(std::uint64_t bytes);
  // An empty value was not found.
  void Loaded(std::span<const std::uint64_t> rows, std::vector<Bytes> values);
  bool is_loading() const { return outstanding_ > 0; }

 private:
  struct Missing {
    std::uint64_t row = 0;
    std::size_t bytes = 0;
    friend auto operator<=>(const Missing&, const Missing&) = default;
  };

  ValueCache* cache_ = nullptr;
  std::uint64_t bytes_ = 0;
  std::uint64_t bytes_max_ = 0;
  bool has_lost_value_ = false;
  std::vector<const Version*> present_;
  std::vector<Missing> missing_;
  std::size_t taken_ = 0;  // of missing_
  std::size_t outstanding_ = 0;
  absl::btree_map<std::uint64_t, Bytes> held_;  // by row
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_VALUE_SET_H_
