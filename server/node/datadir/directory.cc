#include "server/node/datadir/directory.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdint>
#include <cstdio>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "storage/database_file.h"

namespace lockstep::server {
namespace {

std::string Failure(const std::filesystem::path& path, int error) {
  return absl::StrCat(path.string(), ": ",
                      std::error_code(error, std::generic_category()).message());
}

std::filesystem::path ParentOf(const std::filesystem::path& path) {
  // "a/b/" names b, as "a/b" does.
  const std::filesystem::path named = path.has_filename() ? path : path.parent_path();
  return named.has_parent_path() ? named.parent_path() : std::filesystem::path(".");
}

// Writes all of `bytes` to `fd` and syncs it. Returns errno, or 0.
int WriteAndSync(int fd, std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t written = write(fd, bytes.data(), bytes.size());
    if (written < 0 && errno != EINTR) {
      return errno;
    }
    bytes.remove_prefix(written < 0 ? 0 : static_cast<std::size_t>(written));
  }
  return fsync(fd) == 0 ? 0 : errno;
}

}  // namespace

std::string SyncFolder(const std::filesystem::path& folder) {
  const int fd = open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  const bool synced = fd >= 0 && fsync(fd) == 0;
  const std::error_code error(synced ? 0 : errno, std::generic_category());
  if (fd >= 0) {
    close(fd);
  }
  return synced ? "" : absl::StrCat(folder.string(), ": ", error.message());
}

std::string MakeFolder(const std::filesystem::path& folder) {
  std::error_code error;
  if (std::filesystem::is_directory(folder, error)) {
    return "";
  }
  const std::filesystem::path parent = ParentOf(folder);
  if (parent != folder) {
    if (std::string failure = MakeFolder(parent); !failure.empty()) {
      return failure;
    }
  }
  const bool created = std::filesystem::create_directory(folder, error);
  if (error) {
    return absl::StrCat(folder.string(), ": ", error.message());
  }
  std::string failure = SyncFolder(parent);
  if (!failure.empty() && created) {
    std::filesystem::remove(folder, error);  // or the next attempt would take it for durable
  }
  return failure;
}

std::string ReplaceFile(const std::filesystem::path& path, std::string_view bytes) {
  const std::filesystem::path fresh = path.string() + ".new";
  const int fd = open(fresh.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
  if (fd < 0) {
    return Failure(fresh, errno);
  }
  int error = WriteAndSync(fd, bytes);
  if (close(fd) != 0 && error == 0) {
    error = errno;
  }
  if (error != 0) {
    return Failure(fresh, error);
  }
  if (std::rename(fresh.c_str(), path.c_str()) != 0) {
    return Failure(path, errno);
  }
  return SyncFolder(ParentOf(path));
}

std::string MoveFile(const std::filesystem::path& from, const std::filesystem::path& to) {
  if (std::rename(from.c_str(), to.c_str()) != 0) {
    return Failure(from, errno);
  }
  // Where it goes first: a crash in between must not lose it.
  std::string failure = SyncFolder(ParentOf(to));
  return failure.empty() ? SyncFolder(ParentOf(from)) : failure;
}

std::string RemoveAll(const std::filesystem::path& path) {
  std::error_code error;
  const std::uintmax_t removed = std::filesystem::remove_all(path, error);
  if (error) {
    return Failure(path, error.value());
  }
  return removed == 0 ? "" : SyncFolder(ParentOf(path));
}

bool MayExist(const std::filesystem::path& path) {
  std::error_code error;
  return std::filesystem::status(path, error).type() != std::filesystem::file_type::not_found;
}

bool IsLinkOrMountPoint(const std::filesystem::path& path) {
  struct statx own = {};
  struct statx above = {};
  if (statx(AT_FDCWD, path.c_str(), AT_SYMLINK_NOFOLLOW, STATX_TYPE, &own) != 0) {
    return false;  // the caller reports the error when it uses the path
  }
  if (S_ISLNK(own.stx_mode)) {
    return true;
  }
  if ((own.stx_attributes_mask & STATX_ATTR_MOUNT_ROOT) != 0) {
    return (own.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
  }
  // Before Linux 5.8. This misses a bind mount within one file system.
  return statx(AT_FDCWD, ParentOf(path).c_str(), 0, STATX_TYPE, &above) == 0 &&
         (own.stx_dev_major != above.stx_dev_major || own.stx_dev_minor != above.stx_dev_minor);
}

std::uint64_t DatabaseBytes(const std::filesystem::path& path) {
  std::error_code error;
  std::uint64_t bytes = 0;
  const auto add = [&](const std::string& name) {
    const std::uintmax_t size = std::filesystem::file_size(name, error);
    bytes += error ? 0 : size;
  };
  add(path.string());
  for (const char* suffix : storage::kCompanionSuffixes) {
    add(path.string() + suffix);
  }
  return bytes;
}

}  // namespace lockstep::server
