// The marker files in a data directory, through which a process informs the next start.

#ifndef LOCKSTEP_SERVER_NODE_DATADIR_MARKERS_H_
#define LOCKSTEP_SERVER_NODE_DATADIR_MARKERS_H_

#include <filesystem>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/replica.h"
#include "core/stored_state.h"
#include "core/types.h"
#include "server/node/base/event_log.h"
#include "server/node/base/file_system.h"
#include "server/node/datadir/directory.h"

namespace lockstep::server {

// The file `clean-stop` in the data directory records how far a stopped node had applied its log, if the log goes
// beyond the last checkpoint. With the file, the next process can serve that state without a leader. Without it, the
// node starts as after a crash.

inline constexpr char kCleanStopName[] = "clean-stop";

// Writes the record, and stamps member/ (member_link.h). REQUIRES: `replica` gets no more input.
absl::Status RecordCleanStop(FileSystem& files, const std::filesystem::path& directory,
                             const Replica& replica);

// Sets `stored->applied_at_stop` if the record belongs to the files with the ID `incarnation`. Removes the record
// durably: it is wrong as soon as the node applies another entry.
absl::Status ConsumeCleanStop(FileSystem& files, const std::filesystem::path& directory,
                              Incarnation incarnation, StoredState* stored);

// The marker file `suspect` records that a running node has found corruption in state.db, its key-value database. A
// start normally reads only the index of a large state.db; the marker makes it verify the whole file. That start then
// repairs the node, or removes the marker if the error was transient.

inline constexpr char kSuspectName[] = "suspect";

inline absl::Status MarkSuspect(FileSystem& files, const std::filesystem::path& data_dir) {
  return ReplaceFile(files, data_dir / kSuspectName, "the next start verifies all of state.db\n");
}

// Without the marker, the next start may succeed, and serve until the corruption is found again.
inline void MarkSuspectOrLog(FileSystem& files, const std::filesystem::path& data_dir,
                             EventLog* log) {
  if (const absl::Status status = MarkSuspect(files, data_dir); !status.ok()) {
    log->Write(LogLevel::kError, "corruption-not-recorded",
               {Field("error", std::string(status.message()))});
  }
}

// The marker file `diverged` records that the node's data differs from that of the other members, although its files
// are intact. The files count as corrupt from then on, and a repair moves the marker aside with them.

inline constexpr char kDivergedName[] = "diverged";

// Writes the marker. If that fails, the divergence will be detected again.
absl::Status MarkDiverged(FileSystem& files, const std::filesystem::path& data_dir,
                          const std::string& reason);

// Returns the recorded reason as one line, or nullopt if there is no marker.
absl::StatusOr<std::optional<std::string>> ReadDivergence(FileSystem& files,
                                                          const std::filesystem::path& data_dir);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_MARKERS_H_
