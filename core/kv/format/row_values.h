// Separates the row of a key from its value, and joins them again. Storage keeps the two apart, so that a start
// reads the index without the values.

#ifndef LOCKSTEP_CORE_KV_FORMAT_ROW_VALUES_H_
#define LOCKSTEP_CORE_KV_FORMAT_ROW_VALUES_H_

#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "core/kv/rows.h"

namespace lockstep::kv {

struct SplitRow {
  RowView head;            // the row without its value
  std::string_view value;  // or its Zstandard frame

  bool is_compressed() const { return value.size() < head.value_bytes; }
};

// A row without a value is its own head. The result points into `row` and `buffer`.
SplitRow Split(const RowView& row, std::string* buffer);
// Like that, for a row of a delta. `values` are those of this and later rows; the call advances it.
SplitRow Split(const Row& row, std::span<const RowValue>* values, std::string* buffer);

// Returns the content of the whole row, or nullopt if it does not match head.digest, which covers the value too.
std::optional<std::string> Join(const SplitRow& row);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_FORMAT_ROW_VALUES_H_
