// Migrates state.db from the formats of earlier releases when a node starts.

#ifndef LOCKSTEP_STORAGE_MIGRATE_STATE_MIGRATION_H_
#define LOCKSTEP_STORAGE_MIGRATE_STATE_MIGRATION_H_

#include <cstdint>
#include <functional>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/kv/rows.h"
#include "storage/sqlite/database_file.h"
#include "storage/sqlite/sqlite.h"
#include "storage/state/state_blocks.h"
#include "storage/state/state_store.h"
#include "storage/state/state_tables.h"

namespace lockstep::storage {

// Returns `current` with the chain of its older formats. To be called once.
Format WithOlderStateFormats(Format current);

// Whether a file of this format needs MigrateTables(). Later ones differ from the current format only in their number.
bool HasOlderTables(std::uint64_t format_version);

// The contents of a file in an older format. A partly received snapshot is dropped; the leader sends it again.
struct OlderState {
  StoredSummary stored;  // as after the migration, on side A
  // Yields each row in the current encoding, in ID order. A DataLoss error names the corrupt row.
  std::function<absl::Status(const TakeRow&)> read;
};

// Reads the whole state from a file in the older `format`, and verifies every row.
absl::StatusOr<kv::Image> ReadOlderState(const Connection& connection, const std::string& vfs,
                                         const Format& format);

// Converts the tables from `format` to the current format, in the open transaction, and returns the new summary. Needs
// as much free space as the data occupies. `rows` must write to side A.
absl::StatusOr<StoredSummary> MigrateTables(const Connection& connection, const std::string& vfs,
                                            const Format& format, BlockWriter* rows);

// Returns `stored` with its data on side A, and without an incoming snapshot.
StoredSummary OnSideA(StoredSummary stored);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_MIGRATE_STATE_MIGRATION_H_
