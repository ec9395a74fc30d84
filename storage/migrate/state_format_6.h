// state.db in format 6, of release 0.2. The contents of its blocks are in a plain file, state.db-blocks.
//
// LAYOUT  `summary` is as today, and so are the two sides.
//   placed_a        one row per block
//     id              INTEGER  as in storage/state/block_format.h
//     place, bytes    INTEGER  where the file has the content, at a multiple of 4096: the rows by ID, ascending,
//                              each with its ID in 8 bytes, its size in 4, lowest byte first, and its content
//     checksum        INTEGER  of id, place and content
//   removed_a       as gone_a today

#ifndef LOCKSTEP_STORAGE_MIGRATE_STATE_FORMAT_6_H_
#define LOCKSTEP_STORAGE_MIGRATE_STATE_FORMAT_6_H_

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "storage/migrate/state_migration.h"
#include "storage/sqlite/database_file.h"
#include "storage/sqlite/sqlite.h"

namespace lockstep::storage {

const Format& StateFormat6();

// `connection` must outlive the result.
absl::StatusOr<OlderState> OpenState6(const Connection& connection, const std::string& vfs);

// Turns today's tables into those of format 6, in the open transaction. state.db-blocks is durable when it returns.
absl::Status LowerTablesTo6(const Connection& connection, const std::string& vfs);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_MIGRATE_STATE_FORMAT_6_H_
