#include "server/shell/os/write_back.h"

#include <fcntl.h>
#include <sqlite3.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>

#include "core/assert.h"

namespace lockstep::server {
namespace {

// A smaller step costs more system calls; a larger one delays the log's syncs longer.
constexpr std::uint64_t kStepBytes = 256 << 10;

thread_local WriteBack* thread_write_back = nullptr;

// Succeeds without effect where the kernel or a sandbox does not offer the call: no error is consumed then.
std::error_code SyncRange(int file, std::uint64_t begin, std::uint64_t end) {
  if (sync_file_range(
          file, static_cast<off64_t>(begin), static_cast<off64_t>(end - begin),
          SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER) == 0) {
    return {};
  }
  const int error = errno;
  // EPERM may also come from a file server. Only a seccomp filter refuses a call that does nothing.
  if (error == ENOSYS || error == EOPNOTSUPP ||
      (error == EPERM && sync_file_range(file, 0, 0, 0) != 0)) {
    return {};
  }
  return {error == EINTR ? EIO : error, std::generic_category()};  // writers retry after EINTR
}

ssize_t PwriteWithWriteBack(int file, const void* bytes, std::size_t size, off_t offset) {
  const ssize_t written = pwrite(file, bytes, size, offset);
  if (written > 0 && thread_write_back != nullptr) {
    const std::error_code error = thread_write_back->Written(
        file, static_cast<std::uint64_t>(offset), static_cast<std::uint64_t>(written));
    if (error) {
      errno = error.value();
      return -1;
    }
  }
  return written;
}

}  // namespace

std::error_code WriteBack::Written(int file, std::uint64_t offset, std::uint64_t bytes) {
  if (error_) {
    return error_;
  }
  if (file != file_) {
    file_ = file;
    pending_bytes_ = 0;
  }
  begin_ = pending_bytes_ == 0 ? offset : std::min(begin_, offset);
  end_ = pending_bytes_ == 0 ? offset + bytes : std::max(end_, offset + bytes);
  pending_bytes_ += bytes;
  if (pending_bytes_ >= kStepBytes) {
    error_ = SyncRange(file, begin_, end_);
    done_ += error_ ? 0 : pending_bytes_;
    pending_bytes_ = 0;
  }
  return error_;
}

void ScopedWriteBack::Enable() {
  // SQLite's build decides which of the two calls it uses. If it uses neither, the hook has no effect.
  static const bool enabled = [] {
    sqlite3_vfs* const vfs = sqlite3_vfs_find(nullptr);
    if (vfs == nullptr || vfs->iVersion < 3 || vfs->xSetSystemCall == nullptr) {
      return false;
    }
    for (const char* const name : {"pwrite", "pwrite64"}) {
      vfs->xSetSystemCall(vfs, name, reinterpret_cast<sqlite3_syscall_ptr>(&PwriteWithWriteBack));
    }
    return true;
  }();
  static_cast<void>(enabled);
}

ScopedWriteBack::ScopedWriteBack() {
  CORE_ASSERT(thread_write_back == nullptr);
  thread_write_back = &write_back_;
}

ScopedWriteBack::~ScopedWriteBack() { thread_write_back = nullptr; }

}  // namespace lockstep::server
