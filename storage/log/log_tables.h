// The current format of log.db, which identifies the log's owner, and the validation of stored entries that all log
// formats share.

#ifndef LOCKSTEP_STORAGE_LOG_LOG_TABLES_H_
#define LOCKSTEP_STORAGE_LOG_LOG_TABLES_H_

#include <cstdint>
#include <vector>

#include "core/raft/message.h"
#include "storage/sqlite/database_file.h"

namespace lockstep::storage {

inline constexpr std::uint64_t kLogApplicationId = 0x4c4b6c67;  // "LKlg"

const Format& LogFormat();

// Validates `entry` and `kind`, and appends the entry to `entries`, which follow `base`. Returns an error or null.
const char* AppendStoredEntry(raft::Entry entry, std::uint64_t kind, const raft::LogPosition& base,
                              std::vector<raft::Entry>* entries);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_LOG_LOG_TABLES_H_
