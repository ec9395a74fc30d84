// The file `diverged`: the node's data differs from that of the other members, although its files are intact. They
// count as corrupt from then on, and the note is moved aside with them.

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

// After an error, the divergence will be detected again.
absl::Status MarkDiverged(FileSystem& files, const std::filesystem::path& data_dir,
                          const std::string& reason);

// The reason, in one line. Nullopt if there is no note.
absl::StatusOr<std::optional<std::string>> ReadDivergence(FileSystem& files,
                                                          const std::filesystem::path& data_dir);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_DIVERGENCE_H_
