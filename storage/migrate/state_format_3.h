// state.db as the first release keeps it, in format 3: it is lifted to the format of today when a
// node starts, and written again for who goes back (docs/reference/formats.md). Such a file is the same as
// one of today (storage/state/state_store.h) but for its rows, which have kinds:
//
//   key_value_a     one row per key
//     id              INTEGER  primary key: that of the row today
//     key, value      BLOB
//     create_revision, version
//                     INTEGER
//     checksum        INTEGER  of all of the above
//   session_a       one row per client session
//     id              INTEGER  primary key: the session's
//     content         BLOB     as today
//     checksum        INTEGER  of both
//   key_value_b, session_b
//                     the same again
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

// `connection` must outlive what this returns.
absl::StatusOr<OlderState> OpenState3(const Connection& connection);

// Turns the tables of a file of today into those of format 3, in the open transaction.
// FailedPrecondition if the state has what that format, or a program that knows no other one,
// cannot read.
absl::Status LowerTablesTo3(const Connection& connection);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_MIGRATE_STATE_FORMAT_3_H_
