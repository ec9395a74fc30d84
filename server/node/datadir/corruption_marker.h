// The marker file `suspect` records that a running node has found corruption in state.db, its key-value database. A
// start normally reads only the index of a large state.db; the marker makes it verify the whole file. That start then
// repairs the node, or removes the marker if the error was transient.

#ifndef LOCKSTEP_SERVER_NODE_DATADIR_CORRUPTION_MARKER_H_
#define LOCKSTEP_SERVER_NODE_DATADIR_CORRUPTION_MARKER_H_

#include <filesystem>
#include <string>

#include "absl/status/status.h"
#include "server/node/base/event_log.h"
#include "server/node/base/file_system.h"
#include "server/node/datadir/directory.h"

namespace lockstep::server {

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

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_CORRUPTION_MARKER_H_
