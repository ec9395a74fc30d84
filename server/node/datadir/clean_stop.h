// The file `clean-stop` in the data directory records how far a stopped node had applied its log, if
// the log goes beyond the last checkpoint (the state stored in state.db). With the file, the next process can serve
// that state without a leader. Without it, the node starts as after a crash.

#ifndef LOCKSTEP_SERVER_NODE_DATADIR_CLEAN_STOP_H_
#define LOCKSTEP_SERVER_NODE_DATADIR_CLEAN_STOP_H_

#include <filesystem>

#include "absl/status/status.h"
#include "core/replica.h"
#include "core/stored_state.h"
#include "core/types.h"
#include "server/node/base/file_system.h"

namespace lockstep::server {

// Writes the record. REQUIRES: `replica` gets no more input.
absl::Status RecordCleanStop(FileSystem& files, const std::filesystem::path& directory,
                             const Replica& replica);

// Sets `stored->applied_at_stop` if the record belongs to the files with the ID `incarnation`. Removes the record
// durably:
// it is wrong as soon as the node applies another entry.
absl::Status ConsumeCleanStop(FileSystem& files, const std::filesystem::path& directory,
                              Incarnation incarnation, StoredState* stored);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_CLEAN_STOP_H_
