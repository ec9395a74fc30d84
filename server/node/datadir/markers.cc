#include "server/node/datadir/markers.h"

#include <algorithm>
#include <string_view>

#include "absl/strings/str_cat.h"
#include "core/raft/message.h"
#include "core/raft/node.h"
#include "server/node/datadir/member_link.h"
#include "server/node/datadir/sealed_text.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

std::optional<raft::LogPosition> ParseCleanStop(std::string_view sealed, Incarnation incarnation,
                                                const raft::DurableState& log) {
  std::string_view text = Unseal(sealed).value_or("");
  const auto owner = TakeNumber(&text, "incarnation");
  const auto term = TakeNumber(&text, "term");
  const auto last_index = TakeNumber(&text, "last-index");
  const auto applied_index = TakeNumber(&text, "applied-index");
  const auto applied_term = TakeNumber(&text, "applied-term");
  if (owner != incarnation.value || !term || !last_index || !applied_index || !applied_term) {
    return std::nullopt;
  }
  // An older release, which leaves the record in place, may have run since.
  if (log.hard_state.current_term.value > *term ||
      log.base.index.value + log.entries.size() > *last_index) {
    return std::nullopt;
  }
  return raft::LogPosition{.index = {*applied_index}, .term = {*applied_term}};
}

absl::Status WriteCleanStop(FileSystem& files, const std::filesystem::path& directory,
                            const Replica& replica) {
  const Status status = replica.GetStatus(replica.node().now());
  // A process that never finished its replay does not know what the one before had applied.
  if (status.is_replaying || status.checkpoint_index == status.last_index) {
    return absl::OkStatus();
  }
  return ReplaceFile(
      files, directory / kCleanStopName,
      Seal(absl::StrCat("incarnation ", replica.node().config().incarnation.value, "\nterm ",
                        status.term.value, "\nlast-index ", status.last_index.value,
                        "\napplied-index ", status.summary.applied_index.value, "\napplied-term ",
                        status.summary.applied_term.value, "\n")));
}

}  // namespace

absl::Status RecordCleanStop(FileSystem& files, const std::filesystem::path& directory,
                             const Replica& replica) {
  LOCKSTEP_RETURN_IF_ERROR(WriteCleanStop(files, directory, replica));
  return StampMemberAtStop(files, directory);
}

absl::Status ConsumeCleanStop(FileSystem& files, const std::filesystem::path& directory,
                              Incarnation incarnation, StoredState* stored) {
  const std::filesystem::path path = directory / kCleanStopName;
  // An unreadable record counts as none.
  stored->applied_at_stop =
      ParseCleanStop(ReadFile(files, path).value_or(""), incarnation, stored->log);
  if (const absl::Status removed = files.Remove(path);
      !removed.ok() && !absl::IsNotFound(removed)) {
    return {removed.code(), absl::StrCat("cannot remove ", removed.message())};
  }
  // Sync even if there was no record: an earlier start may have removed it and then failed to sync.
  return files.SyncDirectory(directory);
}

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
  // The reason decides whether the node may repair itself, so it must not be guessed.
  LOCKSTEP_ASSIGN_OR_RETURN(std::string reason, ReadFile(files, path));
  std::replace(reason.begin(), reason.end(), '\n', ' ');
  return reason;
}

}  // namespace lockstep::server
