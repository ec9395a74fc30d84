// Returns the free pages of a database to the file system, by SQLite's incremental vacuum.

#ifndef LOCKSTEP_STORAGE_FREE_SPACE_H_
#define LOCKSTEP_STORAGE_FREE_SPACE_H_

#include <cstdint>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "storage/sqlite.h"

namespace lockstep::storage {

// Measures the free pages, which are used before the file grows. It is asked after every commit, so it
// prepares its statement once. Must not outlive the connection.
class FreePages {
 public:
  explicit FreePages(const Connection& connection);

  absl::StatusOr<std::uint64_t> Bytes();

 private:
  const Connection& connection_;
  Statement count_;
  std::uint64_t page_bytes_ = 0;  // 0 until known; it cannot change in WAL mode
};

// Rewrites a file that was created without incremental vacuum, all or nothing. Outside a transaction.
absl::Status EnableShrinking(const Connection& connection);

// Frees a bounded number of pages at the end of the file, in a transaction of its own, if more than a quarter of the
// file is free. Returns whether it did. The file shrinks when its write-ahead log is moved into it.
absl::StatusOr<bool> Shrink(const Connection& connection);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_FREE_SPACE_H_
