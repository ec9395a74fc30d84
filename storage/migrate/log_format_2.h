// log.db as the first releases keep it, in format 2: it is lifted to the format of today when a node
// starts, and written again for who goes back (docs/reference/formats.md). Such a file is the same as one of
// today (storage/log/log_store.h) but for its entries, each of which has a row:
//
//   entry           one row per log entry, and before the base some that are waste
//     log_index       INTEGER  primary key
//     term, time      INTEGER
//     kind            INTEGER  raft::EntryKind
//     payload         BLOB
//     checksum        INTEGER  of all of the above
//   base              has no first_block

#ifndef LOCKSTEP_STORAGE_MIGRATE_LOG_FORMAT_2_H_
#define LOCKSTEP_STORAGE_MIGRATE_LOG_FORMAT_2_H_

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/raft/message.h"
#include "storage/sqlite/database_file.h"
#include "storage/sqlite/sqlite.h"

namespace lockstep::storage {

const Format& LogFormat2();

// The whole log, every row checked.
absl::StatusOr<raft::DurableState> ReadLog2(const Connection& connection);

// Fills the tables of a file that has them and no rows in them, in the open transaction.
absl::Status WriteLog2(const Connection& connection, const raft::DurableState& state);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_MIGRATE_LOG_FORMAT_2_H_
