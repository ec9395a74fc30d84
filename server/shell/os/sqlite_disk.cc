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

// 0 if it is not known. Asks for nothing but the size: once somebody has seen a file's times, Linux
// 6.13 and later give the next write a new one, and a sync may then have to store the inode, too
// (Documentation/filesystems/multigrain-ts.rst).
std::uint64_t SizeOf(const std::string& path) {
  struct statx file {};
  return statx(AT_FDCWD, path.c_str(), 0, STATX_SIZE, &file) == 0 ? file.stx_size : 0;
}

// What cannot be asked for is taken for plenty: a disk that fails says so when it is written to.
std::uint64_t FreeBytesAt(const std::string& path) {
  constexpr std::uint64_t kPlenty = std::uint64_t{1} << 60;
  std::error_code error;
  return std::min<std::uint64_t>(std::filesystem::space(path, error).available, kPlenty);
}

}  // namespace

SqliteDisk::SqliteDisk(storage::NodeStore* store, std::string folder)
    : StoreDisk(store), folder_(std::move(folder)), log_link_target_(store->log().link_target()) {
  WriteBackOfThread::Enable();
  MeasureStateFile();
}

DiskSpace SqliteDisk::Space() const {
  return WithState(
      {.free_bytes = FreeBytesAt(folder_),
       .log_file_bytes =
           SizeOf(log_link_target_.value_or(folder_ + "/log.db" + storage::kEntriesSuffix)),
       .log_free_bytes =
           log_link_target_ ? std::optional(FreeBytesAt(*log_link_target_)) : std::nullopt});
}

}  // namespace lockstep::server
