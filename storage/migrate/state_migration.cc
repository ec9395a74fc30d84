#include "storage/migrate/state_migration.h"

#include <deque>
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

// Releases 0.3 to 0.5 wrote the formats 7 to 9.
Format WithOlderStateFormats(Format current) {
  current.older = &StateFormat6();
  // Moving a deque does not move its elements.
  static const std::deque<Format> formats = [&current] {
    std::deque<Format> chain;
    for (std::uint64_t version = StateFormat6().version + 1; version < current.version; ++version) {
      chain.emplace_back(current).version = version;
      current.older = &chain.back();
    }
    return chain;
  }();
  return current;
}

bool HasOlderTables(std::uint64_t format_version) {
  return format_version <= StateFormat6().version;
}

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
  // The last table, `summary`, has the same name in all formats.
  const auto& tables = StateFormat().tables;
  for (auto table = tables.begin(); table != std::prev(tables.end()); ++table) {
    LOCKSTEP_RETURN_IF_ERROR(connection.Execute(table->sql));
  }
  LOCKSTEP_RETURN_IF_ERROR(
      older.read([rows](const kv::Row& row) { return rows->Append(row.id, row.content); }));
  LOCKSTEP_RETURN_IF_ERROR(rows->Flush());
  for (const Format::Table& table : format.tables) {
    LOCKSTEP_RETURN_IF_ERROR(connection.Execute("DROP TABLE " + table.name));
  }
  LOCKSTEP_RETURN_IF_ERROR(connection.Execute(tables.back().sql));
  LOCKSTEP_ASSIGN_OR_RETURN(Statement insert, connection.Prepare(kInsertSummary));
  LOCKSTEP_RETURN_IF_ERROR(WriteSummary(older.stored, &insert));
  return older.stored;
}

StoredSummary OnSideA(StoredSummary stored) {
  stored.side = Side::kA;
  stored.received = {};
  stored.received_rows = 0;
  return stored;
}

}  // namespace lockstep::storage
