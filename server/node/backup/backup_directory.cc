#include "server/node/backup/backup_directory.h"

#include <algorithm>
#include <memory>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/node/datadir/directory.h"
#include "server/node/etcd_files/bolt_reader.h"
#include "server/node/etcd_files/checksums.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

constexpr std::uint32_t kBackupMode = 0600;  // a backup has all values and password hashes

std::string OriginText(Origin origin) {
  return absl::StrCat(absl::Hex(origin.value, absl::kZeroPad16));
}

std::string BackupName(Duration time, Revision revision, Origin origin) {
  return absl::StrCat("lockstep-", FormatTimestamp(time), "-r", revision.value, "-",
                      OriginText(origin), ".snapshot");
}

std::optional<BackupFile> ParseBackupName(const std::string& name, Origin origin) {
  const std::vector<std::string> fields = absl::StrSplit(name, '-');
  Revision revision;
  if (fields.size() != 4 || fields[2].empty() ||
      !absl::SimpleAtoi(fields[2].substr(1), &revision.value)) {
    return std::nullopt;
  }
  const std::optional<Duration> time = ParseTimestamp(fields[1]);
  if (!time || name != BackupName(*time, revision, origin)) {
    return std::nullopt;
  }
  return BackupFile{.name = name, .time = *time, .revision = revision};
}

// Checks the hash, reads every record, and returns the file's size.
absl::StatusOr<std::uint64_t> VerifySnapshot(FileSystem& files, const std::filesystem::path& path,
                                             const std::function<absl::Status()>& check_canceled) {
  LOCKSTEP_ASSIGN_OR_RETURN(const bolt::Reader reader, bolt::Reader::Open(files, path));
  LOCKSTEP_RETURN_IF_ERROR(reader.CheckHash(check_canceled));
  LOCKSTEP_RETURN_IF_ERROR(reader.WalkAll(
      [&](std::string_view, std::string_view, std::string_view) { return check_canceled(); }));
  return reader.bytes() + Sha256::kBytes;
}

// Another member may have removed the file.
absl::Status RemoveIfPresent(FileSystem& files, const std::filesystem::path& path) {
  const absl::Status removed = files.Remove(path);
  return absl::IsNotFound(removed) ? absl::OkStatus() : removed;
}

}  // namespace

absl::Status BackupDirectory::Refresh() {
  const absl::StatusOr<std::vector<BackupFile>> listed = List();
  if (!listed.ok()) {
    newest_.reset();
    return absl::IsNotFound(listed.status()) ? absl::OkStatus() : listed.status();
  }
  for (const BackupFile& backup : *listed) {
    if (IsAhead(backup)) {
      continue;
    }
    if (newest_ && backup.name == newest_->name) {
      return absl::OkStatus();
    }
    const absl::StatusOr<std::uint64_t> verified =
        VerifySnapshot(host_.files, options_.path / backup.name, options_.check_canceled);
    LOCKSTEP_RETURN_IF_ERROR(options_.check_canceled());
    if (verified.ok()) {
      newest_ = backup;
      newest_->bytes = *verified;
      return absl::OkStatus();
    }
    if (!absl::IsNotFound(verified.status())) {
      unusable_.insert(backup.name);
      log_.Write(LogLevel::kError, "backup-corrupt",
                 {Field("error", std::string(verified.status().message()))});
    }
  }
  newest_.reset();
  return absl::OkStatus();
}

bool BackupDirectory::IsDue(Duration time) const {
  return !newest_ || newest_->time.ns / options_.interval.ns < time.ns / options_.interval.ns;
}

absl::Status BackupDirectory::Add(Duration time, const raft::Membership& members,
                                  const WriteDatabase& write) {
  LOCKSTEP_RETURN_IF_ERROR(MakeDirectories(host_.files, options_.path));
  LOCKSTEP_RETURN_IF_ERROR(RemoveStalePartials(members));
  if (newest_) {
    // Free space for the new file. An error here must not prevent the backup, and recurs below.
    DeleteExpired(*newest_).IgnoreError();
  }
  const std::filesystem::path partial = options_.path / PartialName(options_.node.value);
  const absl::StatusOr<BackupFile> written = WritePartial(time, write);
  const absl::Status status = written.ok() ? Refresh() : written.status();
  if (!status.ok() || !IsDue(time)) {
    host_.files.Remove(partial).IgnoreError();  // the next attempt tries again
    return status;
  }
  LOCKSTEP_RETURN_IF_ERROR(MoveFile(host_.files, partial, options_.path / written->name));
  newest_ = *written;
  log_.Write(LogLevel::kInfo, "backup-written",
             {Field("file", (options_.path / written->name).string()),
              Field("revision", written->revision), Field("bytes", written->bytes)});
  ReportMisdated(*written);
  return DeleteExpired(*written);
}

bool BackupDirectory::IsAhead(const BackupFile& backup) const {
  return backup.time > host_.environment.UnixTime() + options_.interval;
}

void BackupDirectory::ReportMisdated(const BackupFile& written) {
  const std::vector<BackupFile> backups = List().value_or(std::vector<BackupFile>());
  if (!backups.empty() && IsAhead(backups.front()) && backups.front().revision < written.revision &&
      std::exchange(misdated_, backups.front().name) != backups.front().name) {
    log_.Write(LogLevel::kWarning, "backup-misdated",
               {Field("file", (options_.path / misdated_).string()),
                Field("reason",
                      "it has a later date than the new backup, but older data: a clock is or was "
                      "wrong")});
  }
}

absl::StatusOr<std::vector<BackupFile>> BackupDirectory::List() const {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<std::string> names,
                            host_.files.ListDirectory(options_.path));
  std::vector<BackupFile> backups;
  for (const std::string& name : names) {
    std::optional<BackupFile> backup = ParseBackupName(name, options_.origin);
    if (backup && !unusable_.contains(name)) {
      backups.push_back(*std::move(backup));
    }
  }
  std::reverse(backups.begin(), backups.end());  // names sort by time
  return backups;
}

std::string BackupDirectory::PartialName(std::uint64_t node) const {
  return absl::StrCat("lockstep-", OriginText(options_.origin), "-", node, ".part");
}

absl::Status BackupDirectory::RemoveStalePartials(const raft::Membership& members) const {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<std::string> names,
                            host_.files.ListDirectory(options_.path));
  for (const std::string& name : names) {
    const std::vector<std::string> fields = absl::StrSplit(name, absl::ByAnyChar("-."));
    NodeId node;
    if (fields.size() == 4 && absl::SimpleAtoi(fields[2], &node.value) &&
        name == PartialName(node.value) &&
        (node == options_.node || members.Find(node) == nullptr)) {
      LOCKSTEP_RETURN_IF_ERROR(RemoveIfPresent(host_.files, options_.path / name));
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<BackupFile> BackupDirectory::WritePartial(Duration time,
                                                         const WriteDatabase& write) const {
  const std::filesystem::path partial = options_.path / PartialName(options_.node.value);
  LOCKSTEP_ASSIGN_OR_RETURN(const std::unique_ptr<File> file,
                            host_.files.Create(partial, kBackupMode));
  std::uint64_t size = 0;
  const auto append = [&](std::string_view bytes, std::uint64_t /*remaining*/) {
    const std::uint64_t offset = std::exchange(size, size + bytes.size());
    LOCKSTEP_RETURN_IF_ERROR(file->Write(offset, bytes));
    return file->WriteBack(offset, bytes.size());
  };
  LOCKSTEP_ASSIGN_OR_RETURN(const Exported exported, write(append));
  LOCKSTEP_RETURN_IF_ERROR(append(exported.hash, 0));
  LOCKSTEP_RETURN_IF_ERROR(file->Sync());
  LOCKSTEP_RETURN_IF_ERROR(file->Close());
  LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t bytes,
                            VerifySnapshot(host_.files, partial, options_.check_canceled));
  const Duration named = Milliseconds(time.ns / Milliseconds(1).ns);
  return BackupFile{.name = BackupName(named, exported.revision, options_.origin),
                    .time = named,
                    .revision = exported.revision,
                    .bytes = bytes};
}

// Deletes only backups older than `verified`, so that two members that finish together both keep the newer file.
absl::Status BackupDirectory::DeleteExpired(const BackupFile& verified) const {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<BackupFile> backups, List());
  // One more than usual must follow a backup that is dated ahead. Otherwise two members with different clocks could
  // keep deleting each other's latest one.
  const auto is_overtaken = [&](const BackupFile& backup) {
    const auto newer = std::ranges::count_if(
        backups, [&](const BackupFile& other) { return other.revision > backup.revision; });
    return backup.revision<verified.revision&& static_cast<std::uint64_t>(newer)> options_.keep;
  };
  std::uint64_t kept = 1;
  for (const BackupFile& backup : backups) {
    const bool is_older = backup.name < verified.name && backup.revision <= verified.revision;
    if (is_older ? ++kept > options_.keep : IsAhead(backup) && is_overtaken(backup)) {
      LOCKSTEP_RETURN_IF_ERROR(RemoveIfPresent(host_.files, options_.path / backup.name));
    }
  }
  return absl::OkStatus();
}

}  // namespace lockstep::server
