#include "server/node/datadir/divergence.h"

#include <algorithm>

#include "server/node/datadir/directory.h"
#include "storage/status.h"

namespace lockstep::server {

absl::Status MarkDiverged(FileSystem& files, const std::filesystem::path& data_dir,
                          const std::string& reason) {
  return ReplaceFile(files, data_dir / kDivergedName, reason);
}

absl::StatusOr<std::optional<std::string>> ReadDivergence(FileSystem& files,
                                                          const std::filesystem::path& data_dir) {
  const std::filesystem::path path = data_dir / kDivergedName;
  LOCKSTEP_ASSIGN_OR_RETURN(const bool exists, Exists(files, path));
  if (!exists) {
    return std::nullopt;
  }
  // The file counts even if the reason in it cannot be read.
  std::string reason = ReadFile(files, path).value_or("diverged from the other members");
  std::replace(reason.begin(), reason.end(), '\n', ' ');
  return reason;
}

}  // namespace lockstep::server
