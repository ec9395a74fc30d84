// The file `suspect`: a running node has found corruption in state.db. A start reads only the index of a large file,
// so this note makes the next one verify all of it. That start then repairs the node, or removes the note if the error
// was transient.

#ifndef LOCKSTEP_SERVER_NODE_DATADIR_SUSPICION_H_
#define LOCKSTEP_SERVER_NODE_DATADIR_SUSPICION_H_

#include <filesystem>

#include "absl/status/status.h"
#include "server/node/base/file_system.h"
#include "server/node/datadir/directory.h"

namespace lockstep::server {

inline constexpr char kSuspectName[] = "suspect";

// After an error, the corruption will be found again.
inline absl::Status MarkSuspect(FileSystem& files, const std::filesystem::path& data_dir) {
  return ReplaceFile(files, data_dir / kSuspectName, "the next start verifies all of state.db\n");
}

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_SUSPICION_H_
