// Format 2 of log.db, from release 0.1. A starting node migrates it to the current format
// (docs/reference/formats.md). It has no log.db-entries; the log is in these tables of log.db:
//
//   entry           one row per log entry; rows up to the base are obsolete
//     log_index       INTEGER  primary key
//     term, time      INTEGER
//     kind            INTEGER  raft::EntryKind
//     payload         BLOB
//     checksum        INTEGER  of all of the above
//   hard_state      one row: current_term, voted_for, checksum
//   base            one row, the position before the first entry: log_index, term, checksum

#ifndef LOCKSTEP_STORAGE_MIGRATE_LOG_FORMAT_2_H_
#define LOCKSTEP_STORAGE_MIGRATE_LOG_FORMAT_2_H_

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/raft/message.h"
#include "storage/sqlite/database_file.h"
#include "storage/sqlite/sqlite.h"

namespace lockstep::storage {

const Format& OlderLogFormat();

// Reads the whole log, and verifies every row.
absl::StatusOr<raft::DurableState> ReadOlderLog(const Connection& connection);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_MIGRATE_LOG_FORMAT_2_H_
