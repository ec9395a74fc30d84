#include "server/node/backup/node_snapshot.h"

#include <algorithm>
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "server/node/runtime/tasks.h"
#include "storage/sqlite/unexpected_format.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

constexpr Duration kCheckpointTimeout = Seconds(60);
constexpr Duration kCheckpointPollInterval = Milliseconds(50);

// Waits until state.db has all entries that are applied now. The errors have etcd's texts.
absl::Status Checkpoint(const ServiceContext& node,
                        const std::function<absl::Status()>& check_canceled) {
  const Promise<bool> stored(*node.environment);
  node.dispatcher->CheckpointApplied([stored](bool done) { stored.Set(done); });
  for (const Instant end = node.Now() + kCheckpointTimeout; node.Now() <= end;) {
    if (const std::optional<bool> done = stored.Take(node.Now() + kCheckpointPollInterval)) {
      return *done ? absl::OkStatus() : absl::UnavailableError("server stopped");
    }
    LOCKSTEP_RETURN_IF_ERROR(check_canceled());
  }
  return absl::UnavailableError("request timed out");
}

std::string StatePath(const ServiceContext& node) { return node.settings->data_dir + "/state.db"; }

std::uint64_t WalBytes(const ServiceContext& node) {
  return node.files->Stat(StatePath(node) + "-wal").value_or(FileInfo()).size;
}

// Corruption stops the node, so that its next start repairs it.
absl::Status StopIfCorrupt(const ServiceContext& node, absl::Status status) {
  if (storage::IsUnexpectedFormat(status)) {
    status = absl::DataLossError(status.message());
  }
  if (absl::IsDataLoss(status)) {
    node.dispatcher->ReportCorruption(status);
    return absl::DataLossError(
        absl::StrCat(status.message(), "; the member stops because of this corruption"));
  }
  return status;
}

}  // namespace

absl::StatusOr<NodeSnapshot> NodeSnapshot::Open(const ServiceContext& node,
                                                std::function<absl::Status()> check_canceled) {
  LOCKSTEP_RETURN_IF_ERROR(Checkpoint(node, check_canceled));
  auto state =
      storage::StateReader::Open(StatePath(node), node.files->vfs(), node.pin_value_files());
  LOCKSTEP_RETURN_IF_ERROR(StopIfCorrupt(node, state.status()));
  return NodeSnapshot(node, std::move(check_canceled), *std::move(state));
}

NodeSnapshot::NodeSnapshot(const ServiceContext& node, std::function<absl::Status()> check_canceled,
                           std::unique_ptr<storage::StateReader> state)
    : node_(node),
      check_canceled_(std::move(check_canceled)),
      state_(std::move(state)),
      initial_wal_bytes_(WalBytes(node)),
      initial_value_file_bytes_(node.dispatcher->value_file_bytes()) {}

absl::StatusOr<Exported> NodeSnapshot::Write(const ExportSink& sink) {
  absl::StatusOr<Exported> exported =
      WriteEtcdDatabase(state_.get(), sink, [this] { return Check(); });
  LOCKSTEP_RETURN_IF_ERROR(StopIfCorrupt(node_, exported.status()));
  return exported;
}

absl::Status NodeSnapshot::Check() const {
  LOCKSTEP_RETURN_IF_ERROR(check_canceled_());
  // The snapshot keeps the write-ahead log from being reused, and value files from being deleted.
  const std::uint64_t pinned_bytes =
      WalBytes(node_) + std::max(node_.dispatcher->value_file_bytes(), initial_value_file_bytes_) -
      initial_value_file_bytes_;
  const absl::StatusOr<std::uint64_t> free = node_.files->FreeBytes(node_.settings->data_dir);
  // Moving the write-ahead log into state.db may take as much again.
  if (!free.ok() || pinned_bytes <= initial_wal_bytes_ || pinned_bytes <= *free / 2) {
    return absl::OkStatus();
  }
  return absl::ResourceExhaustedError(absl::StrCat(
      "no space for a snapshot in ", node_.settings->data_dir,
      ": concurrent writes have grown state.db-wal and new value files to ", pinned_bytes >> 20,
      " MiB, and only ", *free >> 20,
      " MiB are free; retry with fewer writes or a faster destination, or enlarge the disk"));
}

}  // namespace lockstep::server
