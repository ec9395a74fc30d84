// state.db in the formats of earlier releases: it is lifted to that of today when a node starts.

#ifndef LOCKSTEP_STORAGE_MIGRATE_STATE_MIGRATION_H_
#define LOCKSTEP_STORAGE_MIGRATE_STATE_MIGRATION_H_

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

// What a file of an older format holds. What was received of a snapshot is left out: it is sent
// again.
struct OlderState {
  StoredSummary stored;  // on side A, as it will be
  // Gives each row of the data, as one of today, in the order of their ids. DataLoss names the row
  // that is damaged.
  std::function<absl::Status(const TakeRow&)> read;
};

// The whole state of a file of this older format, every row checked.
absl::StatusOr<kv::Image> ReadOlderState(const Connection& connection, const std::string& vfs,
                                         const Format& format);

// Turns the tables of such a file into those of today, in the open transaction, and returns what
// `summary` then says. It takes as much room as the data. `rows` writes to side A.
absl::StatusOr<StoredSummary> MigrateTables(const Connection& connection, const std::string& vfs,
                                            const Format& format, BlockWriter* rows);

// `stored` once its data is on side A, and nothing is received.
StoredSummary OnSideA(StoredSummary stored);

// Replaces the tables of `from` with those of `to`, in the open transaction. Both are there while `copy` runs.
// REQUIRES: the table `summary` of `to` is that of today.
absl::Status ReplaceTables(const Connection& connection, const Format& from, const Format& to,
                           const StoredSummary& stored, const std::function<absl::Status()>& copy);

// Removes all tables of `format`, in the open transaction.
absl::Status DropTables(const Connection& connection, const Format& format);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_MIGRATE_STATE_MIGRATION_H_
