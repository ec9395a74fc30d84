#include "server/node/etcd_files/snapshot_file.h"

#include <string>
#include <string_view>

#include "server/node/etcd_files/bolt_reader.h"
#include "server/node/etcd_files/sha256.h"
#include "storage/checksum.h"
#include "storage/status.h"

namespace lockstep::server {

absl::Status AppendSnapshotHash(FileSystem& files, const std::filesystem::path& path, File& file,
                                const std::function<absl::Status()>& check_canceled) {
  LOCKSTEP_ASSIGN_OR_RETURN(const bolt::Reader reader, bolt::Reader::Open(files, path));
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string hash, reader.ComputeHash(check_canceled));
  return file.Write(reader.bytes(), hash);
}

absl::StatusOr<VerifiedSnapshot> VerifySnapshot(
    FileSystem& files, const std::filesystem::path& path,
    const std::function<absl::Status()>& check_canceled) {
  LOCKSTEP_ASSIGN_OR_RETURN(const bolt::Reader reader, bolt::Reader::Open(files, path));
  LOCKSTEP_RETURN_IF_ERROR(reader.CheckHash(check_canceled));
  storage::Checksum records(storage::RowKind::kBoltRecords);
  LOCKSTEP_RETURN_IF_ERROR(
      reader.WalkAll([&](std::string_view bucket, std::string_view key, std::string_view value) {
        records.Add(key.empty() ? bucket : key).Add(value);
        return check_canceled();
      }));
  return VerifiedSnapshot{.bytes = reader.bytes() + Sha256::kBytes,
                          .records_checksum = records.value()};
}

}  // namespace lockstep::server
