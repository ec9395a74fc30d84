#include "core/kv/format/row_values.h"

#include <utility>

#include "core/base/compression.h"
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

SplitRow Split(const Row& row, std::span<const RowValue>* values, std::string* buffer) {
  while (!values->empty() && values->front().id < row.id) *values = values->subspan(1);
  if (values->empty() || values->front().id != row.id) return Split({row.id, row.content}, buffer);
  const RowValue& value = values->front();
  return {{row.id, row.content, value.size, value.digest}, value.bytes.view()};
}

std::optional<std::string> Join(const SplitRow& row) {
  if (row.head.value_bytes == 0) return std::string(row.head.content);
  std::optional<KeyRowView> key = row.head.id < kKeyRowsEnd ? ReadKeyRow(row.head) : std::nullopt;
  if (!key.has_value()) return std::nullopt;
  const Bytes plain =
      row.is_compressed() ? Decompress(row.value, row.head.value_bytes).value_or(Bytes()) : Bytes();
  key->value = row.is_compressed() ? plain.view() : row.value;
  return DigestOf(*key) == row.head.digest ? std::optional(ToRow(*key).content) : std::nullopt;
}

}  // namespace lockstep::kv
