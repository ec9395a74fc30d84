// The current format of log.db, and the validation of stored entries that all log formats share.

#ifndef LOCKSTEP_STORAGE_LOG_LOG_TABLES_H_
#define LOCKSTEP_STORAGE_LOG_LOG_TABLES_H_

#include <cstdint>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/raft/message.h"
#include "storage/sqlite/database_file.h"
#include "storage/sqlite/sqlite.h"

namespace lockstep::storage {

inline constexpr std::uint64_t kLogApplicationId = 0x4c4b6c67;  // "LKlg"
inline constexpr char kHardStateColumns[] =
    "(one INTEGER PRIMARY KEY, current_term INTEGER NOT NULL, voted_for INTEGER NOT NULL, checksum "
    "INTEGER NOT NULL)";

const Format& LogFormat();

std::uint64_t ChecksumOf(const raft::HardState& state);
std::uint64_t ChecksumOf(Index index, Term term, ClusterTime time, std::uint64_t kind,
                         std::string_view payload);

absl::Status LogCorruption(const Connection& connection, std::string_view what);

absl::StatusOr<raft::HardState> ReadHardState(const Connection& connection);
absl::Status InsertHardState(const Connection& connection, const raft::HardState& state);

// Validates `entry` and `kind`, and appends the entry to `entries`, which follow `base`. Returns an error or null.
const char* AppendStoredEntry(raft::Entry entry, std::uint64_t kind, const raft::LogPosition& base,
                              std::vector<raft::Entry>* entries);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_LOG_LOG_TABLES_H_
