#include "storage/migrate/state_migration.h"

#include <iterator>
#include <utility>

#include "storage/migrate/state_format_3.h"
#include "storage/migrate/state_format_6.h"
#include "storage/status.h"

namespace lockstep::storage {
namespace {

absl::StatusOr<OlderState> OpenOlderState(const Connection& connection, const std::string& vfs,
                                          const Format& format) {
  return &format == &StateFormat3() ? OpenState3(connection) : OpenState6(connection, vfs);
}

}  // namespace

absl::StatusOr<kv::Image> ReadOlderState(const Connection& connection, const std::string& vfs,
                                         const Format& format) {
  LOCKSTEP_ASSIGN_OR_RETURN(const OlderState older, OpenOlderState(connection, vfs, format));
  kv::Image image{older.stored.summary, older.stored.membership, {}};
  image.rows.reserve(older.stored.rows);
  LOCKSTEP_RETURN_IF_ERROR(older.read([&image](kv::Row row) {
    image.rows.push_back(std::move(row));
    return absl::OkStatus();
  }));
  return image;
}

absl::StatusOr<StoredSummary> MigrateTables(const Connection& connection, const std::string& vfs,
                                            const Format& format, BlockWriter* rows) {
  LOCKSTEP_ASSIGN_OR_RETURN(const OlderState older, OpenOlderState(connection, vfs, format));
  const auto copy = [&] {
    LOCKSTEP_RETURN_IF_ERROR(
        older.read([rows](const kv::Row& row) { return rows->Append(row.id, row.content); }));
    return rows->Flush();
  };
  LOCKSTEP_RETURN_IF_ERROR(ReplaceTables(connection, format, StateFormat(), older.stored, copy));
  return older.stored;
}

StoredSummary OnSideA(StoredSummary stored) {
  stored.side = Side::kA;
  stored.received = {};
  stored.received_rows = 0;
  return stored;
}

// The name of the last table, `summary`, is the same in all formats.
absl::Status ReplaceTables(const Connection& connection, const Format& from, const Format& to,
                           const StoredSummary& stored, const std::function<absl::Status()>& copy) {
  for (auto table = to.tables.begin(); table != std::prev(to.tables.end()); ++table) {
    LOCKSTEP_RETURN_IF_ERROR(connection.Execute(table->sql));
  }
  LOCKSTEP_RETURN_IF_ERROR(copy());
  LOCKSTEP_RETURN_IF_ERROR(DropTables(connection, from));
  LOCKSTEP_RETURN_IF_ERROR(connection.Execute(to.tables.back().sql));
  LOCKSTEP_ASSIGN_OR_RETURN(Statement insert, connection.Prepare(kInsertSummary));
  return WriteSummary(stored, &insert);
}

absl::Status DropTables(const Connection& connection, const Format& format) {
  for (const Format::Table& table : format.tables) {
    LOCKSTEP_RETURN_IF_ERROR(connection.Execute("DROP TABLE " + table.name));
  }
  return absl::OkStatus();
}

}  // namespace lockstep::storage
