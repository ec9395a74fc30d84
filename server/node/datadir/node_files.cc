#include "server/node/datadir/node_files.h"

#include <filesystem>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/join_record.h"
#include "server/node/datadir/markers.h"
#include "server/node/datadir/member_link.h"
#include "server/node/datadir/wal_directory.h"
#include "storage/state/value_file.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

// A crash, or `recover`, may have left some.
absl::Status RemoveUnusedValueFiles(FileSystem& files, const std::filesystem::path& directory,
                                    storage::NodeFiles& node) {
  if (node.stored.log.base.index > node.stored.image.summary.applied_index) {
    // The replica will refuse this outdated state.db, and the right one needs the files.
    return absl::OkStatus();
  }
  const std::set<std::uint32_t> used = node.state.LoadedValueFiles();
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<std::string> names, ValueFileNames(files, directory));
  for (const std::string& name : names) {
    if (!used.contains(*storage::ValueFileNumber(name))) {
      LOCKSTEP_RETURN_IF_ERROR(node.state.MakeDurable());
      LOCKSTEP_RETURN_IF_ERROR(files.Remove(directory / name));
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<storage::NodeStore> OpenStore(const Host& host, const Settings& settings,
                                             EventLog* log, std::uint64_t page_bytes,
                                             storage::Data data,
                                             std::unique_ptr<DirectoryLock>* wal_lock) {
  const std::string& directory = settings.data_dir;
  const storage::FirstStart first{.incarnation = GenerateIncarnation(host.environment),
                                  .membership = settings.initial_membership()};
  if (!settings.wal_dir.empty()) {
    LOCKSTEP_ASSIGN_OR_RETURN(*wal_lock, OpenWalDirectory(host, directory, settings.wal_dir));
  }
  std::optional<std::string> found_at;  // outside the data directory
  const auto lock = [&] {
    absl::StatusOr<storage::NodeFiles> locked = storage::LockNodeFiles(
        directory, host.files.vfs(), {settings.cluster_id(), settings.node_id},
        settings.expects_data ? storage::Expect::kFiles : storage::Expect::kFilesOrNone, page_bytes,
        data);
    if (locked.ok() && !found_at) {
      found_at = locked->log.link_target();
    }
    return locked;
  };
  LOCKSTEP_ASSIGN_OR_RETURN(storage::NodeFiles files,
                            LockAndMoveLogBack(host.files, directory, settings.wal_dir, lock));
  // First, because opening the store may need the space.
  LOCKSTEP_RETURN_IF_ERROR(RemoveUnusedValueFiles(host.files, directory, files));
  LOCKSTEP_ASSIGN_OR_RETURN(storage::NodeStore store,
                            storage::NodeStore::Open(std::move(files), first));
  if (!settings.wal_dir.empty() && !store.log().link_target()) {
    LOCKSTEP_RETURN_IF_ERROR(MoveLogOut(host, directory, settings.wal_dir, &store.log()));
  }
  if (store.log().link_target() != found_at) {
    log->Write(LogLevel::kInfo, "log-moved",
               {Field("to", store.log().link_target().value_or(directory)),
                Field("unused", found_at.value_or(""))});
  }
  return store;
}

}  // namespace

std::variant<OpenedFiles, StartFailure> OpenNodeFiles(const Host& host, const Settings& settings,
                                                      EventLog* log, std::uint64_t page_bytes,
                                                      storage::Data data) {
  const std::string& directory = settings.data_dir;
  if (const absl::Status made = MakeDirectories(host.files, directory); !made.ok()) {
    return DataFailure(absl::StrCat("data-dir: ", made.message()));
  }
  const absl::StatusOr<std::optional<std::string>> divergence =
      ReadDivergence(host.files, directory);
  if (!divergence.ok()) {
    return DataFailure(divergence.status());
  }
  if (const std::optional<std::string>& diverged = *divergence) {
    return StartFailure{
        ExitCode::kDataFolder,
        absl::StrCat(directory, ": node ", settings.node_id.value, " has ", *diverged), true};
  }
  const std::filesystem::path suspect = std::filesystem::path(directory) / kSuspectName;
  const bool is_suspect = MayExist(host.files, suspect);
  if (is_suspect && data != storage::Data::kRows) {
    log->Write(LogLevel::kInfo, "verifying",
               {Field("reason", "the previous process found corruption in state.db")});
    data = storage::Data::kMachine;
  }
  std::unique_ptr<DirectoryLock> wal_lock;
  absl::StatusOr<storage::NodeStore> store =
      OpenStore(host, settings, log, page_bytes, data, &wal_lock);
  if (!store.ok()) {
    return StartFailure{
        ExitCode::kDataFolder,
        absl::StrCat(store.status().message(), " (this is node ", settings.node_id.value,
                     " of cluster ", settings.cluster_id().value, ", named '",
                     settings.cluster_name, "')"),
        absl::IsDataLoss(store.status())};
  }
  if (is_suspect) {
    RemoveAll(host.files, suspect).IgnoreError();  // or the next start verifies again
  }
  for (const auto& [file, from, to] :
       {std::tuple("log.db", store->log().found_format(), storage::kLogFormatVersion),
        std::tuple("state.db", store->state().found_format(), storage::kStateFormatVersion)}) {
    if (from != to) {
      log->Write(LogLevel::kInfo, "format-raised",
                 {Field("file", file), Field("from", from), Field("to", to)});
    }
  }
  // A member must start even on a full disk.
  if (const absl::Status stamped = StampMemberAtStart(host, directory); !stamped.ok()) {
    log->Write(LogLevel::kWarning, "member-directory-not-stamped",
               {Field("error", std::string(stamped.message()))});
  }
  StoredState stored = store->TakeStored();
  stored.unix_time = host.environment.UnixTime();
  if (const absl::Status consumed =
          ConsumeCleanStop(host.files, directory, store->incarnation(), &stored);
      !consumed.ok()) {
    return DataFailure(consumed);
  }
  return OpenedFiles{std::move(wal_lock), *std::move(store), std::move(stored)};
}

}  // namespace lockstep::server
