#include "core/kv/format/row_values.h"

#include <utility>

#include "core/kv/format/digest.h"
#include "core/kv/format/tables.h"

namespace lockstep::kv {

SplitRow Split(const RowView& row, std::string* buffer) {
  std::optional<KeyRowView> key = row.id < kKeyRowsEnd ? ReadKeyRow(row) : std::nullopt;
  if (!key.has_value() || key->value.empty()) return {row, {}};
  const std::uint64_t digest = DigestOf(*key);
  const std::string_view value = std::exchange(key->value, {});
  buffer->clear();
  AppendContent(*key, buffer);
  return {{.id = row.id, .content = *buffer, .value_bytes = value.size(), .digest = digest}, value};
}

std::optional<std::string> Join(const SplitRow& row) {
  if (row.head.value_bytes == 0) return std::string(row.head.content);
  std::optional<KeyRowView> key = row.head.id < kKeyRowsEnd ? ReadKeyRow(row.head) : std::nullopt;
  if (!key.has_value()) return std::nullopt;
  key->value = row.value;
  return DigestOf(*key) == row.head.digest ? std::optional(ToRow(*key).content) : std::nullopt;
}

}  // namespace lockstep::kv
