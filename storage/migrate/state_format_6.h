// state.db in format 6, of release 0.2. The contents of its blocks are in a plain file, state.db-blocks.
//
// LAYOUT  The metadata table `summary` and the two sides are as in the current format.
//   placed_a        one row per block
//     id              INTEGER  the ID of the block's first row, with its highest bit flipped
//     place, bytes    INTEGER  the content's offset and size, at a multiple of 4096: the rows by ID, ascending,
//                              each with its ID in 8 bytes, its size in 4, little-endian, and its content
//     checksum        INTEGER  of id, place and content
//   removed_a       a bitmap of deleted rows for each block, like the current gone_a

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

// Returns a reader of the file's rows. `connection` must outlive the result.
absl::StatusOr<OlderState> OpenState6(const Connection& connection, const std::string& vfs);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_MIGRATE_STATE_FORMAT_6_H_
