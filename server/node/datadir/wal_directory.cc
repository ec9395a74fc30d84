#include "server/node/datadir/wal_directory.h"

#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/node/datadir/directory.h"
#include "storage/database_file.h"
#include "storage/log_link.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

namespace fs = std::filesystem;

constexpr char kLog[] = "log.db";
constexpr char kEntries[] = "log.db-entries";
constexpr char kNewEntries[] = "log.db-entries.new";
constexpr char kExtension[] = ".entries";

absl::StatusOr<std::unique_ptr<DirectoryLock>> Lock(FileSystem& files, const fs::path& wal_dir) {
  std::unique_ptr<DirectoryLock> lock = files.TryLockDirectory(wal_dir);
  if (lock == nullptr) {
    return absl::UnavailableError(
        absl::StrCat("wal-dir: ", wal_dir.string(),
                     ": not accessible, or in use by another process: each member needs its own"));
  }
  return lock;
}

absl::Status Recall(FileSystem& files, const fs::path& data_dir, storage::LogStore* log) {
  LOCKSTEP_ASSIGN_OR_RETURN(const auto lock,
                            Lock(files, fs::path(*log->link_target()).parent_path()));
  LOCKSTEP_RETURN_IF_ERROR(log->Relocate((data_dir / kNewEntries).string()));
  LOCKSTEP_RETURN_IF_ERROR(MakeLike(files, data_dir / kLog, data_dir / kNewEntries));
  return MoveFile(files, data_dir / kNewEntries, data_dir / kEntries);
}

}  // namespace

absl::StatusOr<std::unique_ptr<DirectoryLock>> OpenWalDirectory(FileSystem& files,
                                                                const fs::path& data_dir,
                                                                const fs::path& wal_dir) {
  if (const absl::Status made = MakeDirectories(files, wal_dir); !made.ok()) {
    return absl::Status(made.code(), absl::StrCat("wal-dir: ", made.message()));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(std::unique_ptr<DirectoryLock> lock, Lock(files, wal_dir));
  LOCKSTEP_ASSIGN_OR_RETURN(const bool has_log, Exists(files, data_dir / kLog));
  LOCKSTEP_ASSIGN_OR_RETURN(const std::optional<std::string> linked,
                            storage::ReadLogLink((data_dir / kEntries).string(), files.vfs()));
  if (!has_log || !linked) {
    return lock;
  }
  const fs::path target = wal_dir / fs::path(*linked).filename();
  LOCKSTEP_ASSIGN_OR_RETURN(const bool is_here, Exists(files, target));
  if (is_here) {
    LOCKSTEP_ASSIGN_OR_RETURN(const auto database,
                              storage::LockDatabase((data_dir / kLog).string(), files.vfs()));
    // Also if it is unchanged: the process that wrote it may have ended before it was durable.
    LOCKSTEP_RETURN_IF_ERROR(
        ReplaceFile(files, data_dir / kEntries, storage::LogLinkTo(target.string())));
  }
  return lock;
}

absl::StatusOr<storage::NodeFiles> LockAndRecallLog(
    FileSystem& files, const fs::path& data_dir, const fs::path& wal_dir,
    absl::FunctionRef<absl::StatusOr<storage::NodeFiles>()> lock) {
  {
    LOCKSTEP_ASSIGN_OR_RETURN(storage::NodeFiles locked, lock());
    const std::optional<std::string>& target = locked.log.link_target();
    if (!target || *target == wal_dir / fs::path(*target).filename()) {
      return locked;
    }
    LOCKSTEP_RETURN_IF_ERROR(Recall(files, data_dir, &locked.log));
  }
  return lock();
}

absl::Status MoveLogOut(const Host& host, const fs::path& data_dir, const fs::path& wal_dir,
                        storage::LogStore* log) {
  FileSystem& files = host.files;
  // Other incarnations' files may belong to data that was set aside.
  const std::string prefix = absl::StrCat(absl::Hex(log->incarnation().value), ".");
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<std::string> names, files.ListDirectory(wal_dir));
  for (const std::string& name : names) {
    if (name.starts_with(prefix) && name.ends_with(kExtension)) {
      LOCKSTEP_RETURN_IF_ERROR(RemoveAll(files, wal_dir / name));
    }
  }
  const fs::path target =
      wal_dir / absl::StrCat(prefix, absl::Hex(host.environment.RandomNumber()), kExtension);
  LOCKSTEP_RETURN_IF_ERROR(log->Relocate(target.string()));
  LOCKSTEP_RETURN_IF_ERROR(MakeLike(files, data_dir / kLog, target));
  return ReplaceFile(files, data_dir / kEntries, storage::LogLinkTo(target.string()));
}

}  // namespace lockstep::server
