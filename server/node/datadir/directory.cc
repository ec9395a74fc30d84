#include "server/node/datadir/directory.h"

#include <algorithm>
#include <cstddef>
#include <memory>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/civil_time.h"
#include "storage/sqlite/database_file.h"
#include "storage/state/value_file.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

namespace fs = std::filesystem;

fs::path ParentOf(const fs::path& path) {
  // "a/b/" names b, as "a/b" does.
  const fs::path named = path.has_filename() ? path : path.parent_path();
  return named.has_parent_path() ? named.parent_path() : fs::path(".");
}

// An empty directory may be that of a process that was killed before it synced the name.
absl::Status SyncNameIfEmpty(FileSystem& files, const fs::path& directory) {
  if (!files.ListDirectory(directory).value_or(std::vector<std::string>()).empty() ||
      IsLinkOrMountPoint(files, directory).value_or(false)) {
    return absl::OkStatus();
  }
  // A user who cannot open the parent has not created the directory either.
  const absl::Status synced = files.SyncDirectory(ParentOf(directory));
  return absl::IsPermissionDenied(synced) ? absl::OkStatus() : synced;
}

}  // namespace

absl::Status MakeDirectories(FileSystem& files, const fs::path& directory) {
  if (IsDirectory(files, directory)) {
    return SyncNameIfEmpty(files, directory);
  }
  const fs::path parent = ParentOf(directory);
  if (parent != directory) {
    LOCKSTEP_RETURN_IF_ERROR(MakeDirectories(files, parent));
  }
  absl::Status created = files.MakeDirectory(directory);
  if (!created.ok() && !(absl::IsAlreadyExists(created) && IsDirectory(files, directory))) {
    return created;
  }
  absl::Status synced = files.SyncDirectory(parent);
  if (!synced.ok() && created.ok()) {
    files.Remove(directory).IgnoreError();  // a later sync might report success for a lost name
  }
  return synced;
}

absl::StatusOr<std::string> ReadFile(FileSystem& files, const fs::path& path) {
  constexpr std::size_t kStepBytes = 4096;
  LOCKSTEP_ASSIGN_OR_RETURN(const std::unique_ptr<File> file, files.OpenForReading(path));
  std::string text;
  for (std::size_t size = 0; size == text.size();) {
    text.resize(size + kStepBytes);
    LOCKSTEP_ASSIGN_OR_RETURN(const std::size_t count,
                              file->Read(size, text.data() + size, kStepBytes));
    text.resize(size + count);
    size += kStepBytes;
  }
  return text;
}

absl::Status ReplaceFile(FileSystem& files, const fs::path& path, std::string_view bytes) {
  const fs::path fresh = path.string() + ".new";
  LOCKSTEP_ASSIGN_OR_RETURN(const std::unique_ptr<File> file, files.Create(fresh, 0644));
  LOCKSTEP_RETURN_IF_ERROR(file->Write(0, bytes));
  LOCKSTEP_RETURN_IF_ERROR(file->Sync());
  LOCKSTEP_RETURN_IF_ERROR(file->Close());
  LOCKSTEP_RETURN_IF_ERROR(files.Rename(fresh, path));
  return files.SyncDirectory(ParentOf(path));
}

absl::Status MoveFile(FileSystem& files, const fs::path& from, const fs::path& to) {
  LOCKSTEP_RETURN_IF_ERROR(files.Rename(from, to));
  // Sync the destination first: a crash in between must not lose the file.
  LOCKSTEP_RETURN_IF_ERROR(files.SyncDirectory(ParentOf(to)));
  return files.SyncDirectory(ParentOf(from));
}

absl::Status MoveFiles(FileSystem& files, const std::vector<std::string>& names,
                       const fs::path& from, const fs::path& to) {
  for (const std::string& name : names) {
    if (MayExist(files, from / name)) {
      LOCKSTEP_RETURN_IF_ERROR(MoveFile(files, from / name, to / name));
    }
  }
  return absl::OkStatus();
}

absl::Status RemoveAll(FileSystem& files, const fs::path& path) {
  LOCKSTEP_ASSIGN_OR_RETURN(const bool removed, files.RemoveRecursively(path));
  return removed ? files.SyncDirectory(ParentOf(path)) : absl::OkStatus();
}

absl::Status CopyOwnerAndMode(FileSystem& files, const fs::path& model, const fs::path& path) {
  LOCKSTEP_ASSIGN_OR_RETURN(const FileInfo wanted, files.Stat(model));
  LOCKSTEP_ASSIGN_OR_RETURN(const FileInfo found, files.Stat(path));
  if (wanted.owner != found.owner) {
    if (const absl::Status given = files.SetOwner(path, wanted.owner); !given.ok()) {
      return {given.code(),
              absl::StrCat(given.message(), ": cannot change the owner to user ", wanted.owner.user,
                           ", who owns ", model.string(), ": run this as root or as that user")};
    }
  }
  return files.SetMode(path, wanted.mode);
}

absl::StatusOr<bool> Exists(FileSystem& files, const fs::path& path) {
  const absl::Status found = files.Stat(path).status();
  if (!found.ok() && !absl::IsNotFound(found)) {
    return found;
  }
  return found.ok();
}

bool MayExist(FileSystem& files, const fs::path& path) {
  return !absl::IsNotFound(files.Stat(path).status());
}

bool IsDirectory(FileSystem& files, const fs::path& path) {
  const absl::StatusOr<FileInfo> info = files.Stat(path);
  return info.ok() && info->type == FileType::kDirectory;
}

std::vector<std::string> NamesWithPrefix(FileSystem& files, const fs::path& directory,
                                         std::string_view prefix) {
  auto names = files.ListDirectory(directory).value_or(std::vector<std::string>());
  std::erase_if(names, [prefix](const std::string& name) { return !name.starts_with(prefix); });
  return names;
}

absl::StatusOr<bool> IsLinkOrMountPoint(FileSystem& files, const fs::path& path) {
  const absl::StatusOr<FileInfo> info = files.StatLink(path);
  if (!info.ok() && !absl::IsNotFound(info.status())) {
    return info.status();
  }
  return info.ok() && (info->type == FileType::kSymbolicLink || files.IsMountPoint(path));
}

std::uint64_t DatabaseBytes(FileSystem& files, const fs::path& path) {
  std::uint64_t bytes = files.Stat(path).value_or(FileInfo()).size;
  for (const char* suffix : storage::kCompanionSuffixes) {
    bytes += files.Stat(path.string() + suffix).value_or(FileInfo()).size;
  }
  return bytes;
}

absl::StatusOr<std::vector<std::string>> ValueFileNames(FileSystem& files,
                                                        const fs::path& directory) {
  LOCKSTEP_ASSIGN_OR_RETURN(std::vector<std::string> names, files.ListDirectory(directory));
  std::erase_if(names, [](const std::string& name) { return !storage::ValueFileNumber(name); });
  return names;
}

absl::StatusOr<std::vector<std::string>> DatabaseFileNames(FileSystem& files,
                                                           const fs::path& directory) {
  std::vector<std::string> names;
  for (const char* database : {"log.db", "state.db"}) {
    names.emplace_back(database);
    for (const char* suffix : storage::kCompanionSuffixes) {
      names.push_back(absl::StrCat(database, suffix));
    }
  }
  if (MayExist(files, directory)) {
    LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<std::string> values,
                              ValueFileNames(files, directory));
    names.insert(names.end(), values.begin(), values.end());
  }
  return names;
}

std::string FormatTimestamp(Duration unix_time) {
  const std::int64_t ms = std::max<std::int64_t>(unix_time.ns / 1'000'000, 0);
  const absl::CivilSecond time = absl::CivilSecond() + ms / 1000;
  return absl::StrFormat("%04d%02d%02dT%02d%02d%02d.%03dZ", time.year(), time.month(), time.day(),
                         time.hour(), time.minute(), time.second(), ms % 1000);
}

std::optional<Duration> ParseTimestamp(const std::string& text) {
  constexpr int kYearMax = 2261;  // the last one whose nanoseconds fit
  const auto field = [&text](std::size_t at, std::size_t digits) {
    int number = 0;
    return at < text.size() && absl::SimpleAtoi(text.substr(at, digits), &number) ? number : 0;
  };
  const absl::CivilSecond civil(field(0, 4), field(4, 2), field(6, 2), field(9, 2), field(11, 2),
                                field(13, 2));
  if (civil < absl::CivilSecond() || civil.year() > kYearMax) {
    return std::nullopt;
  }
  const Duration time = Seconds(civil - absl::CivilSecond()) + Milliseconds(field(16, 3));
  return FormatTimestamp(time) == text ? std::optional(time) : std::nullopt;
}

}  // namespace lockstep::server
