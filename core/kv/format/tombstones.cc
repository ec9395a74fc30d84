#include "core/kv/format/tombstones.h"

#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>

#include "core/base/varint.h"
#include "core/kv/format/tables.h"

namespace lockstep::kv {

void PackTombstones(Delta& delta) {
  PackedTombstones packed;
  for (const Row& row : delta.added) {
    const std::optional<KeyRowView> key = ReadKeyRow({row.id, row.content});
    if (!key || key->version != 0) return;
    if (packed.count == 0) packed.first = key->id;
    if (key->id != RowId{packed.first.revision, packed.first.sub + packed.count++}) return;
    AppendVarint(key->key.size(), packed.keys);
    packed.keys.append(key->key);
  }
  if (packed.count == 0) return;
  packed.keys.shrink_to_fit();
  delta.tombstones.push_back(std::move(packed));
  delta.added = std::vector<Row>();
}

std::vector<Row> UnpackTombstones(const PackedTombstones& packed) {
  std::vector<Row> rows;
  rows.reserve(packed.count);
  KeyRowView row;
  row.id = packed.first;
  for (const char* next = packed.keys.data(); rows.size() < packed.count; ++row.id.sub) {
    const std::uint64_t size = ReadOwnVarint(next);
    row.key = std::string_view(std::exchange(next, next + size), size);
    rows.push_back(ToRow(row));
  }
  return rows;
}

}  // namespace lockstep::kv
