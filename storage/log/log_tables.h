// What the formats of log.db have in common.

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

absl::Status LogDamage(const Connection& connection, std::string_view what);

// The only row of the table `hard_state`.
absl::StatusOr<raft::HardState> ReadHardState(const Connection& connection);
absl::Status InsertHardState(const Connection& connection, const raft::HardState& state);

// Adds an entry with this kind to `entries`, which follow `base`. What is wrong with it, or null.
const char* AddStored(raft::Entry entry, std::uint64_t kind, const raft::LogPosition& base,
                      std::vector<raft::Entry>* entries);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_LOG_LOG_TABLES_H_
