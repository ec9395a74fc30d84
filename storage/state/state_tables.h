// The tables of state.db, and its summary (their layout: storage/state/state_store.h). What is in the
// other tables: storage/state/block_format.h.

#ifndef LOCKSTEP_STORAGE_STATE_STATE_TABLES_H_
#define LOCKSTEP_STORAGE_STATE_STATE_TABLES_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/kv/rows.h"
#include "core/raft/message.h"
#include "storage/sqlite/database_file.h"
#include "storage/sqlite/sqlite.h"

namespace lockstep::storage {

const Format& StateFormat();

// There are two sets of tables: one holds the data, the other what was received of a snapshot.
enum class Side : std::uint8_t { kA = 0, kB = 1 };
inline Side Other(Side side) { return side == Side::kA ? Side::kB : Side::kA; }

// `sql` with the names of this side's tables: each "@" stands for the end of one.
std::string Of(Side side, std::string_view sql);

// What the row of `summary` says.
struct StoredSummary {
  Side side = Side::kA;  // of the data
  kv::Summary summary;
  raft::MembershipAt membership;
  std::uint64_t rows = 0;
  raft::ReceivedParts received;  // on the other side
  std::uint64_t received_rows = 0;
};

absl::Status Damage(const Connection& connection, std::string_view what);

absl::StatusOr<StoredSummary> ReadSummary(const Connection& connection);
// Runs a statement whose parameters are the columns in the order of the table, but for the first.
absl::Status WriteSummary(const StoredSummary& stored, Statement* statement);
extern const char kSummaryTable[];     // makes it
extern const char kGoneRowsColumns[];  // of gone_a and gone_b
extern const char kInsertSummary[];
extern const char kUpdateSummary[];

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_STATE_STATE_TABLES_H_
