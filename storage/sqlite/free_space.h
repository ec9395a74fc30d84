// Returns the free pages of a database to the file system, by SQLite's incremental vacuum.

#ifndef LOCKSTEP_STORAGE_SQLITE_FREE_SPACE_H_
#define LOCKSTEP_STORAGE_SQLITE_FREE_SPACE_H_

#include <cstdint>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "storage/sqlite/sqlite.h"

namespace lockstep::storage {

// A free page is reused only through the write-ahead log, which needs space in the file system. Free pages therefore
// count as available only up to this multiple of that space. A checkpoint writes about an eighth of what is available.
inline constexpr std::uint64_t kReusableBytesPerDiskByte = 3;

// The page counts of a database as of its last commit.
struct PageCounts {
  std::uint64_t all = 0;
  std::uint64_t free = 0;
  std::uint64_t page_bytes = 0;
};

// Counts pages after every commit, so it prepares its statements once. It must not outlive the connection.
class PageCounter {
 public:
  explicit PageCounter(const Connection& connection);

  absl::StatusOr<PageCounts> Count();

 private:
  const Connection& connection_;
  Statement all_;
  Statement free_;
  std::uint64_t page_bytes_ = 0;  // 0 until known; it cannot change in WAL mode
};

// Returns how much of the file system's free space one transaction may use for deferrable writes.
constexpr std::uint64_t OptionalWriteBytes(std::uint64_t disk_free_bytes) {
  return disk_free_bytes / 8;
}

// Atomically rewrites a file that was created without incremental vacuum. REQUIRES: no transaction is open.
absl::Status EnableShrinking(const Connection& connection);

// How many pages the next Shrink() should free: none unless more than a quarter of the file is free, or more than can
// be reused. Each of them may be copied to the write-ahead log first.
std::uint64_t PagesToShrink(const PageCounts& pages, std::uint64_t disk_free_bytes);

// The same for a file that is to lose all its free pages. REQUIRES: pages.free > 0.
std::uint64_t PagesToShrinkFully(const PageCounts& pages, std::uint64_t disk_free_bytes);

// Frees disk space without needing any: truncates the write-ahead log after its `frames` committed frames, and the
// database before those of its last pages that these frames replace.
// REQUIRES: the frames are durable; `connection` has the exclusive lock, and has completed no checkpoint.
absl::Status TruncateRedundantTails(const Connection& connection, std::uint64_t frames);

// Frees pages at the end of the file, in the open transaction or its own. The file shrinks when its write-ahead log is moved
// into it. REQUIRES: pages > 0.
absl::Status Shrink(const Connection& connection, std::uint64_t pages);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_SQLITE_FREE_SPACE_H_
