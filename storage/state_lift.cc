#include "storage/state_lift.h"

#include <iterator>
#include <utility>
#include <vector>

#include "core/assert.h"
#include "storage/state_format_3.h"
#include "storage/status.h"

namespace lockstep::storage {
namespace {

absl::StatusOr<OlderState> OpenOlderState(const Connection& connection, const Format& format) {
  CORE_ASSERT(&format == &StateFormat3());
  return OpenState3(connection);
}

}  // namespace

absl::StatusOr<kv::Image> ReadOlderState(const Connection& connection, const Format& format) {
  LOCKSTEP_ASSIGN_OR_RETURN(const OlderState older, OpenOlderState(connection, format));
  kv::Image image{older.stored.summary, older.stored.membership, {}};
  image.rows.reserve(older.stored.rows);
  LOCKSTEP_RETURN_IF_ERROR(older.read([&image](kv::Row row) {
    image.rows.push_back(std::move(row));
    return absl::OkStatus();
  }));
  return image;
}

// The name of the last table, `summary`, is the same in all formats.
absl::StatusOr<StoredSummary> LiftTables(const Connection& connection, const Format& format,
                                         BlockWriter* rows) {
  LOCKSTEP_ASSIGN_OR_RETURN(const OlderState older, OpenOlderState(connection, format));
  const std::vector<Format::Table>& tables = StateFormat().tables;
  for (auto table = tables.begin(); table != std::prev(tables.end()); ++table) {
    LOCKSTEP_RETURN_IF_ERROR(connection.Execute(table->sql));
  }
  LOCKSTEP_RETURN_IF_ERROR(
      older.read([rows](const kv::Row& row) { return rows->Append(row.id, row.content); }));
  LOCKSTEP_RETURN_IF_ERROR(rows->Flush());
  LOCKSTEP_RETURN_IF_ERROR(DropTables(connection, format));
  LOCKSTEP_RETURN_IF_ERROR(connection.Execute(tables.back().sql));
  LOCKSTEP_ASSIGN_OR_RETURN(Statement insert, connection.Prepare(kInsertSummary));
  LOCKSTEP_RETURN_IF_ERROR(WriteSummary(older.stored, &insert));
  return older.stored;
}

absl::Status DropTables(const Connection& connection, const Format& format) {
  for (const Format::Table& table : format.tables) {
    LOCKSTEP_RETURN_IF_ERROR(connection.Execute("DROP TABLE " + table.name));
  }
  return absl::OkStatus();
}

}  // namespace lockstep::storage
