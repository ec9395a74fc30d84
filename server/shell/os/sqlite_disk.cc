#include "server/shell/os/sqlite_disk.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <system_error>
#include <utility>

#include "server/shell/os/write_back.h"
#include "storage/database_file.h"

namespace lockstep::server {
namespace {

// 0 if it is not known. Asks for nothing but the size: once somebody has seen a file's times, Linux
// 6.13 and later give the next write a new one, and a sync may then have to store the inode, too
// (Documentation/filesystems/multigrain-ts.rst).
std::uint64_t SizeOf(const std::string& path) {
  struct statx file {};
  return statx(AT_FDCWD, path.c_str(), 0, STATX_SIZE, &file) == 0 ? file.stx_size : 0;
}

}  // namespace

SqliteDisk::SqliteDisk(storage::NodeStore* store, std::string folder)
    : StoreDisk(store), folder_(std::move(folder)) {
  WriteBackOfThread::Enable();
  LookIntoState();
}

DiskSpace SqliteDisk::Space() const {
  // What cannot be asked for is taken for plenty: a disk that fails says so when it is written to.
  constexpr std::uint64_t kPlenty = std::uint64_t{1} << 60;
  std::error_code error;
  const std::uint64_t free =
      std::min<std::uint64_t>(std::filesystem::space(folder_, error).available, kPlenty);
  return {.free_bytes = free,
          .log_file_bytes = SizeOf(folder_ + "/log.db" + storage::kEntriesSuffix),
          .state_free_bytes = state_free_bytes_};
}

}  // namespace lockstep::server
