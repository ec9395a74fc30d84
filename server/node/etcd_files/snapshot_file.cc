#include "server/node/etcd_files/snapshot_file.h"

#include <string_view>

#include "server/node/etcd_files/bolt_reader.h"
#include "server/node/etcd_files/sha256.h"
#include "storage/status.h"

namespace lockstep::server {

absl::StatusOr<std::uint64_t> VerifySnapshot(FileSystem& files, const std::filesystem::path& path,
                                             const std::function<absl::Status()>& check_canceled) {
  LOCKSTEP_ASSIGN_OR_RETURN(const bolt::Reader reader, bolt::Reader::Open(files, path));
  LOCKSTEP_RETURN_IF_ERROR(reader.CheckHash(check_canceled));
  LOCKSTEP_RETURN_IF_ERROR(reader.WalkAll(
      [&](std::string_view, std::string_view, std::string_view) { return check_canceled(); }));
  return reader.bytes() + Sha256::kBytes;
}

}  // namespace lockstep::server
