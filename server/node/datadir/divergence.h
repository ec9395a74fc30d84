// The marker file `diverged` records that the node's data differs from that of the other members, although its files
// are intact. The files count as corrupt from then on, and a repair (a rebuild from peers) moves the marker aside with
// them.

#ifndef LOCKSTEP_SERVER_NODE_DATADIR_DIVERGENCE_H_
#define LOCKSTEP_SERVER_NODE_DATADIR_DIVERGENCE_H_

#include <filesystem>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/node/base/file_system.h"

namespace lockstep::server {

inline constexpr char kDivergedName[] = "diverged";

// Writes the marker. If that fails, the divergence will be detected again.
absl::Status MarkDiverged(FileSystem& files, const std::filesystem::path& data_dir,
                          const std::string& reason);

// Returns the recorded reason as one line, or nullopt if there is no marker.
absl::StatusOr<std::optional<std::string>> ReadDivergence(FileSystem& files,
                                                          const std::filesystem::path& data_dir);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_DIVERGENCE_H_
