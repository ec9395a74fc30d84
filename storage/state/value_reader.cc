#include "storage/state/value_reader.h"

#include <algorithm>

#include "storage/status.h"

namespace lockstep::storage {

ValueReader::ValueReader(const Connection& connection,
                         const std::shared_ptr<ValueFileReaders>& readers)
    : connection_(connection),
      select_side_(connection_.Declare("SELECT side FROM summary")),
      a_(connection_, Side::kA, readers),
      b_(connection_, Side::kB, readers) {}

absl::StatusOr<std::vector<Bytes>> ValueReader::Read(std::span<const std::uint64_t> rows) {
  absl::StatusOr<std::vector<Bytes>> values = TryRead(rows);
  a_.Release();
  b_.Release();
  select_side_.Reset();
  return values;
}

absl::StatusOr<std::vector<Bytes>> ValueReader::TryRead(std::span<const std::uint64_t> rows) {
  // Until this statement is reset, all others see the same commit.
  LOCKSTEP_ASSIGN_OR_RETURN(const bool has_summary, select_side_.Step());
  if (!has_summary) {
    return Damage(connection_, "table summary: its row is missing");
  }
  BlockCursor& cursor = select_side_.Integer(0) == 0 ? a_ : b_;
  std::vector<Bytes> values(rows.size());
  bool has_block = false;
  for (std::size_t i = 0; i < rows.size(); ++i) {
    if (!has_block || rows[i] > cursor.rows().back().head.id) {
      cursor.Seek(rows[i]);
      LOCKSTEP_ASSIGN_OR_RETURN(has_block, cursor.Next());
      LOCKSTEP_RETURN_IF_ERROR(has_block ? cursor.ReadValues() : absl::OkStatus());
    }
    const auto found =
        std::partition_point(cursor.rows().begin(), cursor.rows().end(),
                             [id = rows[i]](const kv::SplitRow& row) { return row.head.id < id; });
    if (found != cursor.rows().end() && found->head.id == rows[i]) {
      values[i] = Bytes::Copy(found->value);
    }
  }
  return values;
}

}  // namespace lockstep::storage
