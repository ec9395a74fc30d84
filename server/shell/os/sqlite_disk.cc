#include "server/shell/os/sqlite_disk.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <system_error>
#include <utility>

#include "server/shell/os/write_back.h"
#include "storage/sqlite/database_file.h"

namespace lockstep::server {
namespace {

// Returns 0 on failure. Queries only the size: once a file's timestamps have been read, Linux 6.13 and later give the
// next write a new one, and a sync may then have to store the inode too (Documentation/filesystems/multigrain-ts.rst).
std::uint64_t SizeOf(const std::string& path) {
  struct statx file {};
  return statx(AT_FDCWD, path.c_str(), 0, STATX_SIZE, &file) == 0 ? file.stx_size : 0;
}

// Reports unlimited space on failure: a failing disk is detected by the next write.
std::uint64_t FreeBytesAt(const std::string& path) {
  constexpr std::uint64_t kUnlimited = std::uint64_t{1} << 60;
  std::error_code error;
  return std::min<std::uint64_t>(std::filesystem::space(path, error).available, kUnlimited);
}

}  // namespace

SqliteDisk::SqliteDisk(storage::NodeStore* store, std::string data_dir)
    : StoreDisk(store),
      data_dir_(std::move(data_dir)),
      log_link_target_(store->log().link_target()) {
  ScopedWriteBack::Enable();
  MeasureStateFile();
}

DiskSpace SqliteDisk::Space() const {
  return WithState(
      {.free_bytes = FreeBytesAt(data_dir_),
       .log_file_bytes =
           SizeOf(log_link_target_.value_or(data_dir_ + "/log.db" + storage::kEntriesSuffix)),
       .log_free_bytes =
           log_link_target_ ? std::optional(FreeBytesAt(*log_link_target_)) : std::nullopt});
}

}  // namespace lockstep::server
