// Format 3 of state.db, from release 0.1. A starting node migrates it to the current format
// (storage/state/state_store.h; docs/reference/formats.md).
// It differs in having a table for each kind of row:
//
//   key_value_a     one row per key
//     id              INTEGER  primary key: the row ID
//     key, value      BLOB
//     create_revision, version
//                     INTEGER
//     checksum        INTEGER  of all of the above
//   session_a       one row per client session
//     id              INTEGER  primary key: the session ID
//     content         BLOB     as in the current format
//     checksum        INTEGER  of both
//   key_value_b, session_b
//                     the same columns; one set has the data, the other an incoming snapshot
//   summary           has key_count and session_count for row_count, received_keys and
//                     received_sessions for received_rows

#ifndef LOCKSTEP_STORAGE_MIGRATE_STATE_FORMAT_3_H_
#define LOCKSTEP_STORAGE_MIGRATE_STATE_FORMAT_3_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "storage/migrate/state_migration.h"
#include "storage/sqlite/database_file.h"
#include "storage/sqlite/sqlite.h"

namespace lockstep::storage {

inline constexpr std::uint64_t kStateApplicationId = 0x4c4b7374;  // "LKst", of every format

const Format& StateFormat3();

// Returns a reader of the file's rows. `connection` must outlive the result.
absl::StatusOr<OlderState> OpenState3(const Connection& connection);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_MIGRATE_STATE_FORMAT_3_H_
