#include "storage/file/raw_file.h"

#include <fcntl.h>
#include <sqlite3.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <system_error>
#include <utility>

#include "absl/strings/str_format.h"
#include "storage/status.h"

namespace lockstep::storage {
namespace {

int FlagsOf(RawFile::Kind kind) {
  switch (kind) {
    case RawFile::Kind::kDatabase:
      return SQLITE_OPEN_MAIN_DB;
    case RawFile::Kind::kJournal:
      return SQLITE_OPEN_MAIN_JOURNAL;
    case RawFile::Kind::kWal:
      return SQLITE_OPEN_WAL;
  }
  return 0;
}

absl::Status Error(const std::string& path, const char* doing, int code) {
  return absl::Status(
      code == SQLITE_FULL ? absl::StatusCode::kResourceExhausted : absl::StatusCode::kInternal,
      absl::StrFormat("%s: %s: %s (SQLite %d)", path, doing, sqlite3_errstr(code), code));
}

absl::StatusOr<sqlite3_vfs*> FindVfs(const std::string& path, const std::string& name) {
  sqlite3_vfs* vfs = sqlite3_vfs_find(name.empty() ? nullptr : name.c_str());
  if (vfs == nullptr) {
    return absl::FailedPreconditionError(
        absl::StrFormat("%s: unknown SQLite VFS '%s'", path, name));
  }
  return vfs;
}

absl::StatusOr<std::string> FullPath(const std::string& path, sqlite3_vfs* vfs) {
  std::string full(static_cast<std::size_t>(vfs->mxPathname) + 1, '\0');
  const int code = vfs->xFullPathname(vfs, path.c_str(), vfs->mxPathname, full.data());
  if (code != SQLITE_OK && code != SQLITE_OK_SYMLINK) {
    return Error(path, "resolving the path", code);
  }
  return full;
}

// SQLite's VFS for Unix syncs the directory of a new file too, but ignores the result.
absl::Status SyncDirectoryOf(const std::string& full_path) {
  const std::string name = full_path.substr(0, full_path.find('\0'));
  const std::string directory = name.substr(0, name.rfind('/') + 1);
  const int descriptor = open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  const int error = descriptor >= 0 && fsync(descriptor) == 0 ? 0 : errno;
  if (descriptor >= 0) {
    close(descriptor);
  }
  if (error == 0 || error == EINVAL) {  // EINVAL: the file system has no such operation
    return absl::OkStatus();
  }
  return absl::InternalError(absl::StrFormat("%s: syncing the directory: %s", directory,
                                             std::generic_category().message(error)));
}

}  // namespace

absl::StatusOr<std::optional<RawFile>> RawFile::Open(const std::string& path,
                                                     const std::string& vfs_name, Kind kind,
                                                     Access access) {
  LOCKSTEP_ASSIGN_OR_RETURN(sqlite3_vfs* const vfs, FindVfs(path, vfs_name));
  LOCKSTEP_ASSIGN_OR_RETURN(std::string full, FullPath(path, vfs));
  int exists = 0;
  const int code = vfs->xAccess(vfs, full.c_str(), SQLITE_ACCESS_EXISTS, &exists);
  if (code != SQLITE_OK) {
    return Error(path, "checking for the file", code);
  }
  if (exists == 0) {
    return std::optional<RawFile>();
  }
  // Who may have made a journal or a write-ahead log syncs its folder with it.
  const int how = access == Access::kRead   ? SQLITE_OPEN_READONLY
                  : kind == Kind::kDatabase ? SQLITE_OPEN_READWRITE
                                            : SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE;
  LOCKSTEP_ASSIGN_OR_RETURN(RawFile opened, OpenAt(path, full, vfs, how | FlagsOf(kind)));
  return std::optional<RawFile>(std::move(opened));
}

absl::StatusOr<RawFile> RawFile::Create(const std::string& path, const std::string& vfs_name) {
  LOCKSTEP_ASSIGN_OR_RETURN(sqlite3_vfs* const vfs, FindVfs(path, vfs_name));
  LOCKSTEP_ASSIGN_OR_RETURN(std::string full, FullPath(path, vfs));
  absl::StatusOr<RawFile> file =
      OpenAt(path, full, vfs, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_WAL);
  if (file.ok() && vfs_name.empty()) {
    LOCKSTEP_RETURN_IF_ERROR(SyncDirectoryOf(full));
  }
  return file;
}

absl::Status RawFile::Delete(const std::string& path, const std::string& vfs_name) {
  LOCKSTEP_ASSIGN_OR_RETURN(sqlite3_vfs* const vfs, FindVfs(path, vfs_name));
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string full, FullPath(path, vfs));
  const int code = vfs->xDelete(vfs, full.c_str(), 0);
  return code == SQLITE_OK || code == SQLITE_IOERR_DELETE_NOENT ? absl::OkStatus()
                                                                : Error(path, "deleting", code);
}

absl::StatusOr<RawFile> RawFile::OpenAt(const std::string& path, const std::string& full_path,
                                        sqlite3_vfs* vfs, int flags) {
  RawFile opened(path, full_path,
                 std::vector<std::uint64_t>(static_cast<std::size_t>(vfs->szOsFile) / 8 + 1, 0));
  int code = vfs->xOpen(vfs, opened.name_.data(), opened.file(), flags, nullptr);
  if (code != SQLITE_OK) {
    return Error(path, "opening", code);
  }
  sqlite3_int64 size = 0;
  code = opened.file()->pMethods->xFileSize(opened.file(), &size);
  if (code != SQLITE_OK) {
    return Error(path, "reading the size", code);
  }
  opened.size_bytes_ = static_cast<std::uint64_t>(size);
  return opened;
}

RawFile::RawFile(std::string path, const std::string& full_path, std::vector<std::uint64_t> memory)
    : path_(std::move(path)),
      name_(full_path.begin(), full_path.end()),
      memory_(std::move(memory)) {
  // VFSs look for parameters of a URI behind the name's end: there are none.
  name_.insert(name_.end(), 4, '\0');
}

// The name and the file object stay where they are: moving a vector moves no element.
RawFile::RawFile(RawFile&& other) noexcept
    : path_(std::move(other.path_)),
      name_(std::move(other.name_)),
      memory_(std::exchange(other.memory_, {})),
      size_bytes_(other.size_bytes_) {}

RawFile::~RawFile() {
  if (!memory_.empty() && file()->pMethods != nullptr) {
    file()->pMethods->xClose(file());
  }
}

sqlite3_file* RawFile::file() const {
  return reinterpret_cast<sqlite3_file*>(const_cast<std::uint64_t*>(memory_.data()));
}

absl::Status RawFile::Read(std::uint64_t offset, std::size_t count, std::string* bytes) const {
  const std::uint64_t there = offset < size_bytes_ ? size_bytes_ - offset : 0;
  bytes->resize(static_cast<std::size_t>(std::min<std::uint64_t>(count, there)));
  if (bytes->empty()) {
    return absl::OkStatus();
  }
  const int code = file()->pMethods->xRead(file(), bytes->data(), static_cast<int>(bytes->size()),
                                           static_cast<sqlite3_int64>(offset));
  return code == SQLITE_OK ? absl::OkStatus() : Error(path_, "reading", code);
}

absl::Status RawFile::ReadAll(std::uint64_t offset, std::size_t count, std::string* bytes) const {
  sqlite3_int64 size = 0;
  int code = file()->pMethods->xFileSize(file(), &size);
  if (code != SQLITE_OK) {
    return Error(path_, "reading the size", code);
  }
  const auto end = static_cast<std::uint64_t>(size);
  if (offset > end || count > end - offset) {
    return absl::DataLossError(
        absl::StrFormat("%s: ends before the %d bytes at %d", path_, count, offset));
  }
  bytes->resize(count);
  code = file()->pMethods->xRead(file(), bytes->data(), static_cast<int>(count),
                                 static_cast<sqlite3_int64>(offset));
  return code == SQLITE_OK ? absl::OkStatus() : Error(path_, "reading", code);
}

absl::Status RawFile::Write(std::uint64_t offset, std::string_view bytes) const {
  const int code = file()->pMethods->xWrite(file(), bytes.data(), static_cast<int>(bytes.size()),
                                            static_cast<sqlite3_int64>(offset));
  return code == SQLITE_OK ? absl::OkStatus() : Error(path_, "writing", code);
}

absl::Status RawFile::Truncate(std::uint64_t size) const {
  const int code = file()->pMethods->xTruncate(file(), static_cast<sqlite3_int64>(size));
  return code == SQLITE_OK ? absl::OkStatus() : Error(path_, "truncating", code);
}

absl::Status RawFile::Sync() const {
  const int code = file()->pMethods->xSync(file(), SQLITE_SYNC_NORMAL);
  return code == SQLITE_OK ? absl::OkStatus() : Error(path_, "syncing", code);
}

}  // namespace lockstep::storage
