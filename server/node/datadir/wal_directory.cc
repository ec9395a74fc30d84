#include "server/node/datadir/wal_directory.h"

#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/node/datadir/directory.h"
#include "storage/log/log_link.h"
#include "storage/sqlite/database_file.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

namespace fs = std::filesystem;

constexpr char kLogDatabase[] = "log.db";
constexpr char kEntries[] = "log.db-entries";
constexpr char kNewEntries[] = "log.db-entries.new";
constexpr char kExtension[] = ".entries";

absl::StatusOr<std::unique_ptr<DirectoryLock>> LockWalDirectory(FileSystem& files,
                                                                const fs::path& wal_dir) {
  std::unique_ptr<DirectoryLock> lock = files.TryLockDirectory(wal_dir);
  if (lock == nullptr) {
    return absl::UnavailableError(
        absl::StrCat("wal-dir: ", wal_dir.string(),
                     ": not accessible, or in use by another process: each member needs its own"));
  }
  return lock;
}

absl::Status MoveLogBack(FileSystem& files, const fs::path& data_dir, storage::LogStore* log) {
  LOCKSTEP_ASSIGN_OR_RETURN(const auto lock,
                            LockWalDirectory(files, fs::path(*log->link_target()).parent_path()));
  LOCKSTEP_RETURN_IF_ERROR(log->Relocate((data_dir / kNewEntries).string()));
  LOCKSTEP_RETURN_IF_ERROR(
      CopyOwnerAndMode(files, data_dir / kLogDatabase, data_dir / kNewEntries));
  return MoveFile(files, data_dir / kNewEntries, data_dir / kEntries);
}

// Returns a new random file name that starts with `incarnation`.
fs::path RandomLogName(const Host& host, const fs::path& wal_dir, const std::string& incarnation) {
  return wal_dir /
         absl::StrCat(incarnation, ".", absl::Hex(host.environment.RandomNumber()), kExtension);
}

// Returns an empty path if there is no link, or if its target is missing.
absl::StatusOr<fs::path> FindLinkedLog(FileSystem& files, const fs::path& data_dir,
                                       const fs::path& wal_dir) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<std::string> targets,
                            storage::ReadLogLink((data_dir / kEntries).string(), files.vfs()));
  std::vector<fs::path> candidates(targets.begin(), targets.end());
  for (const std::string& target : targets) {
    candidates.push_back(wal_dir / fs::path(target).filename());
  }
  for (const fs::path& candidate : candidates) {
    LOCKSTEP_ASSIGN_OR_RETURN(const bool exists, Exists(files, candidate));
    if (exists) {
      return candidate;
    }
  }
  return fs::path();
}

}  // namespace

absl::StatusOr<std::unique_ptr<DirectoryLock>> OpenWalDirectory(const Host& host,
                                                                const fs::path& data_dir,
                                                                const fs::path& wal_dir) {
  FileSystem& files = host.files;
  if (const absl::Status made = MakeDirectories(files, wal_dir); !made.ok()) {
    return absl::Status(made.code(), absl::StrCat("wal-dir: ", made.message()));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(std::unique_ptr<DirectoryLock> lock, LockWalDirectory(files, wal_dir));
  LOCKSTEP_ASSIGN_OR_RETURN(const bool has_log, Exists(files, data_dir / kLogDatabase));
  LOCKSTEP_ASSIGN_OR_RETURN(const fs::path from, FindLinkedLog(files, data_dir, wal_dir));
  if (!has_log || from != wal_dir / from.filename()) {
    return lock;
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const auto database,
                            storage::LockDatabase((data_dir / kLogDatabase).string(), files.vfs()));
  // An interrupted start may have renamed the log without syncing the directory.
  LOCKSTEP_RETURN_IF_ERROR(files.SyncDirectory(wal_dir));
  const fs::path to = RandomLogName(host, wal_dir, from.stem().stem());
  LOCKSTEP_RETURN_IF_ERROR(ReplaceFile(files, data_dir / kEntries, storage::LogLinkTo({to, from})));
  LOCKSTEP_RETURN_IF_ERROR(MoveFile(files, from, to));
  LOCKSTEP_RETURN_IF_ERROR(ReplaceFile(files, data_dir / kEntries, storage::LogLinkTo({to})));
  return lock;
}

absl::StatusOr<storage::NodeFiles> LockAndMoveLogBack(
    FileSystem& files, const fs::path& data_dir, const fs::path& wal_dir,
    absl::FunctionRef<absl::StatusOr<storage::NodeFiles>()> lock) {
  {
    LOCKSTEP_ASSIGN_OR_RETURN(storage::NodeFiles locked, lock());
    const std::optional<std::string>& target = locked.log.link_target();
    if (!target || *target == wal_dir / fs::path(*target).filename()) {
      return locked;
    }
    LOCKSTEP_RETURN_IF_ERROR(MoveLogBack(files, data_dir, &locked.log));
  }
  return lock();
}

absl::Status MoveLogOut(const Host& host, const fs::path& data_dir, const fs::path& wal_dir,
                        storage::LogStore* log) {
  FileSystem& files = host.files;
  // Other incarnations' files may belong to data that was set aside.
  const std::string incarnation = absl::StrCat(absl::Hex(log->incarnation().value));
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<std::string> names, files.ListDirectory(wal_dir));
  for (const std::string& name : names) {
    if (name.starts_with(incarnation + ".") && name.ends_with(kExtension)) {
      LOCKSTEP_RETURN_IF_ERROR(RemoveAll(files, wal_dir / name));
    }
  }
  const fs::path target = RandomLogName(host, wal_dir, incarnation);
  LOCKSTEP_RETURN_IF_ERROR(log->Relocate(target.string()));
  LOCKSTEP_RETURN_IF_ERROR(CopyOwnerAndMode(files, data_dir / kLogDatabase, target));
  return ReplaceFile(files, data_dir / kEntries, storage::LogLinkTo({target}));
}

}  // namespace lockstep::server
