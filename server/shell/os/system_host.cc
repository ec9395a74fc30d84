#include "server/shell/os/system_host.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <memory>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "core/types.h"
#include "net/system_environment.h"
#include "server/shell/os/write_back.h"

namespace lockstep::server {
namespace {

namespace fs = std::filesystem;

absl::Status PathError(const fs::path& path, int error) {
  const absl::StatusCode code = error == ENOENT   ? absl::StatusCode::kNotFound
                                : error == EEXIST ? absl::StatusCode::kAlreadyExists
                                : error == ENOSPC ? absl::StatusCode::kResourceExhausted
                                                  : absl::StatusCode::kInternal;
  return {code, absl::StrCat(path.string(), ": ", std::generic_category().message(error))};
}

// Converts the result of a system call that returns 0 or sets errno.
absl::Status Checked(int result, const fs::path& path) {
  return result == 0 ? absl::OkStatus() : PathError(path, errno);
}

Duration FileTime(std::int64_t seconds, std::int64_t nanoseconds) {
  // Beyond that, nanoseconds overflow.
  constexpr std::int64_t kSecondsMax = 9'000'000'000;
  return Seconds(std::clamp<std::int64_t>(seconds, 0, kSecondsMax)) + Duration{nanoseconds};
}

// Converts the result of a stat() call that has filled `found`.
absl::StatusOr<FileInfo> ToFileInfo(int result, const struct stat& found, const fs::path& path) {
  if (result != 0) {
    const int error = errno;
    const absl::Status status = PathError(path, error);
    return error == ENOTDIR ? absl::NotFoundError(status.message()) : status;
  }
  return FileInfo{.type = S_ISREG(found.st_mode)   ? FileType::kRegular
                          : S_ISDIR(found.st_mode) ? FileType::kDirectory
                          : S_ISLNK(found.st_mode) ? FileType::kSymbolicLink
                                                   : FileType::kOther,
                  .size = static_cast<std::uint64_t>(found.st_size),
                  .modified = FileTime(found.st_mtim.tv_sec, found.st_mtim.tv_nsec),
                  .owner = {.user = found.st_uid, .group = found.st_gid},
                  .mode = found.st_mode & 07777,
                  .inode = found.st_ino};
}

class PosixFile final : public File, public DirectoryLock {
 public:
  PosixFile(int descriptor, fs::path path) : descriptor_(descriptor), path_(std::move(path)) {}
  ~PosixFile() override {
    if (descriptor_ >= 0) {
      close(descriptor_);
    }
  }
  PosixFile(const PosixFile&) = delete;
  PosixFile& operator=(const PosixFile&) = delete;

  static absl::StatusOr<std::unique_ptr<PosixFile>> Open(const fs::path& path, int flags,
                                                         std::uint32_t mode = 0) {
    const int descriptor = open(path.c_str(), flags | O_CLOEXEC, mode);
    if (descriptor < 0) {
      return PathError(path, errno);
    }
    return std::make_unique<PosixFile>(descriptor, path);
  }

  absl::StatusOr<std::size_t> Read(std::uint64_t offset, char* to, std::size_t size) override {
    std::size_t done = 0;
    while (done < size) {
      const ssize_t count =
          pread(descriptor_, to + done, size - done, static_cast<off_t>(offset + done));
      if (count > 0) {
        done += static_cast<std::size_t>(count);
      } else if (count == 0) {
        break;
      } else if (errno != EINTR) {
        return PathError(path_, errno);
      }
    }
    return done;
  }

  absl::Status Write(std::uint64_t offset, std::string_view bytes) override {
    while (!bytes.empty()) {
      const ssize_t count =
          pwrite(descriptor_, bytes.data(), bytes.size(), static_cast<off_t>(offset));
      if (count > 0) {
        bytes.remove_prefix(static_cast<std::size_t>(count));
        offset += static_cast<std::uint64_t>(count);
      } else if (count == 0 || errno != EINTR) {
        return PathError(path_, count == 0 ? ENOSPC : errno);
      }
    }
    return absl::OkStatus();
  }

  absl::Status WriteBack(std::uint64_t offset, std::uint64_t size) override {
    const std::error_code error = write_back_.Written(descriptor_, offset, size);
    return error ? PathError(path_, error.value()) : absl::OkStatus();
  }

  absl::Status Sync() override { return Checked(fsync(descriptor_), path_); }

  absl::StatusOr<FileInfo> Stat() override {
    struct stat found = {};
    return ToFileInfo(fstat(descriptor_, &found), found, path_);
  }

  // Succeeds on a file system that does not support locks.
  bool TryLockShared() override {
    return flock(descriptor_, LOCK_SH | LOCK_NB) == 0 || errno != EWOULDBLOCK;
  }
  bool TryLockExclusive() const { return flock(descriptor_, LOCK_EX | LOCK_NB) == 0; }

  absl::Status Close() override { return Checked(close(std::exchange(descriptor_, -1)), path_); }

 private:
  int descriptor_;
  const fs::path path_;
  server::WriteBack write_back_;
};

class PosixFileSystem final : public FileSystem {
 public:
  std::string vfs() const override { return ""; }

  absl::StatusOr<std::unique_ptr<File>> OpenForReading(const Path& path) override {
    return PosixFile::Open(path, O_RDONLY);
  }

  absl::StatusOr<std::unique_ptr<File>> Create(const Path& path, std::uint32_t mode) override {
    return PosixFile::Open(path, O_WRONLY | O_CREAT | O_TRUNC, mode);
  }

  absl::Status Rename(const Path& from, const Path& to) override {
    return Checked(std::rename(from.c_str(), to.c_str()), from);
  }

  absl::Status Remove(const Path& path) override {
    return Checked(std::remove(path.c_str()), path);
  }

  absl::StatusOr<bool> RemoveRecursively(const Path& path) override {
    std::error_code error;
    const std::uintmax_t removed = fs::remove_all(path, error);
    if (error) {
      return PathError(path, error.value());
    }
    return removed > 0;
  }

  absl::Status MakeDirectory(const Path& path) override {
    return Checked(mkdir(path.c_str(), 0777), path);
  }

  absl::StatusOr<std::vector<std::string>> ListDirectory(const Path& path) override {
    std::vector<std::string> names;
    std::error_code error;
    for (fs::directory_iterator entry(path, error), end; !error && entry != end;
         entry.increment(error)) {
      names.push_back(entry->path().filename().string());
    }
    if (error) {
      return PathError(path, error.value());
    }
    std::sort(names.begin(), names.end());
    return names;
  }

  absl::Status SyncDirectory(const Path& path) override {
    const int descriptor = open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (descriptor < 0) {
      const int error = errno;
      const absl::Status status = PathError(path, error);
      return error == EACCES ? absl::PermissionDeniedError(status.message()) : status;
    }
    return PosixFile(descriptor, path).Sync();
  }

  std::unique_ptr<DirectoryLock> TryLockDirectory(const Path& path) override {
    auto directory = PosixFile::Open(path, O_RDONLY | O_DIRECTORY);
    if (!directory.ok() || !(*directory)->TryLockExclusive()) {
      return nullptr;
    }
    return *std::move(directory);
  }

  absl::StatusOr<FileInfo> Stat(const Path& path) override {
    struct stat found = {};
    return ToFileInfo(stat(path.c_str(), &found), found, path);
  }

  absl::StatusOr<FileInfo> StatLink(const Path& path) override {
    struct stat found = {};
    return ToFileInfo(lstat(path.c_str(), &found), found, path);
  }

  bool IsMountPoint(const Path& path) override {
    struct statx own = {};
    struct statx above = {};
    if (statx(AT_FDCWD, path.c_str(), AT_SYMLINK_NOFOLLOW, STATX_TYPE, &own) != 0) {
      return false;
    }
    if ((own.stx_attributes_mask & STATX_ATTR_MOUNT_ROOT) != 0) {
      return (own.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
    }
    // Before Linux 5.8. This misses a bind mount within one file system.
    return statx(AT_FDCWD, (path / "..").c_str(), 0, STATX_TYPE, &above) == 0 &&
           (own.stx_dev_major != above.stx_dev_major || own.stx_dev_minor != above.stx_dev_minor);
  }

  absl::StatusOr<std::uint64_t> FreeBytes(const Path& path) override {
    std::error_code error;
    const std::uint64_t available = fs::space(path, error).available;
    if (error) {
      return PathError(path, error.value());
    }
    return available;
  }

  std::uint32_t user() const override { return geteuid(); }

  absl::Status SetOwner(const Path& path, FileOwner owner) override {
    return Checked(lchown(path.c_str(), owner.user, owner.group), path);
  }

  absl::Status SetMode(const Path& path, std::uint32_t mode) override {
    return Checked(chmod(path.c_str(), mode), path);
  }

  Duration BirthTime(const Path& path) override {
    struct statx found = {};
    if (statx(AT_FDCWD, path.c_str(), 0, STATX_BTIME, &found) != 0 ||
        (found.stx_mask & STATX_BTIME) == 0) {
      return {};
    }
    return FileTime(found.stx_btime.tv_sec, found.stx_btime.tv_nsec);
  }
};

}  // namespace

FileSystem& SystemFileSystem() {
  static auto* const files = new PosixFileSystem();
  return *files;
}

const Host& SystemHost() {
  static const Host host{.environment = net::SystemEnvironment(), .files = SystemFileSystem()};
  return host;
}

}  // namespace lockstep::server
