#include "server/node/backup/node_snapshot.h"

#include <cstdint>
#include <memory>
#include <optional>

#include "absl/strings/str_cat.h"
#include "server/node/datadir/suspicion.h"
#include "server/node/runtime/promise.h"
#include "storage/state_reader.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

constexpr Duration kCheckpointTimeout = Seconds(60);
constexpr Duration kCheckpointPollInterval = Milliseconds(50);

// Returns once state.db has all that is applied now. The errors have etcd's texts.
absl::Status Checkpoint(const ServiceContext& node,
                        const std::function<absl::Status()>& check_canceled) {
  const Promise<bool> stored(*node.environment);
  node.dispatcher->StoreApplied([stored](bool done) { stored.Set(done); });
  for (const Instant end = node.Now() + kCheckpointTimeout; node.Now() <= end;) {
    if (const std::optional<bool> done = stored.Take(node.Now() + kCheckpointPollInterval)) {
      return *done ? absl::OkStatus() : absl::UnavailableError("server stopped");
    }
    LOCKSTEP_RETURN_IF_ERROR(check_canceled());
  }
  return absl::UnavailableError("request timed out");
}

// The node must not run short of space. If only one of the two directories is, they are on different disks.
absl::Status CheckFreeSpace(const ServiceContext& node, const std::filesystem::path& directory,
                            std::uint64_t written) {
  const std::uint64_t reserve = 2 * node.settings->core.disk_reserve_bytes;
  const absl::StatusOr<std::uint64_t> free = node.files->FreeBytes(directory);
  if (!free.ok() || *free >= reserve ||
      node.files->FreeBytes(node.settings->data_dir).value_or(0) >= reserve) {
    return absl::OkStatus();
  }
  return absl::ResourceExhaustedError(absl::StrCat(
      "no space for a snapshot in ", directory.string(), ": ", *free >> 20, " MiB are free after ",
      written >> 20, " MiB were written, and ", reserve >> 20,
      " MiB (twice disk-reserve-mib) must remain; free some space or enlarge the disk"));
}

}  // namespace

absl::StatusOr<Exported> WriteNodeSnapshot(const ServiceContext& node, File& file,
                                           const std::filesystem::path& directory,
                                           const std::function<absl::Status()>& check_canceled) {
  LOCKSTEP_RETURN_IF_ERROR(Checkpoint(node, check_canceled));
  LOCKSTEP_ASSIGN_OR_RETURN(
      const std::unique_ptr<storage::StateReader> state,
      storage::StateReader::Open(node.settings->data_dir + "/state.db", node.files->vfs()));
  std::uint64_t written = 0;
  const auto go_on = [&](std::uint64_t bytes) {
    LOCKSTEP_RETURN_IF_ERROR(file.WriteBack(written, bytes - written));
    written = bytes;
    LOCKSTEP_RETURN_IF_ERROR(check_canceled());
    return CheckFreeSpace(node, directory, bytes);
  };
  absl::StatusOr<Exported> exported = WriteEtcdDatabase(state.get(), &file, go_on);
  if (absl::IsDataLoss(exported.status())) {
    MarkSuspectOrLog(*node.files, node.settings->data_dir, node.log);
  }
  LOCKSTEP_RETURN_IF_ERROR(exported.status());
  // The hash is computed from what is read back, so it would vouch for pages whose write-back failed.
  LOCKSTEP_RETURN_IF_ERROR(file.Sync());
  return exported;
}

}  // namespace lockstep::server
