// Returns the free pages of a database to the file system, by SQLite's incremental vacuum.

#ifndef LOCKSTEP_STORAGE_FREE_SPACE_H_
#define LOCKSTEP_STORAGE_FREE_SPACE_H_

#include <cstdint>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "storage/sqlite.h"

namespace lockstep::storage {

// Of the pages that hold nothing: they are used before the file grows.
absl::StatusOr<std::uint64_t> FreeBytesOf(const Connection& connection);

// Rewrites a file that was created without incremental vacuum, all or nothing. Outside a transaction.
absl::Status EnableShrinking(const Connection& connection);

// Frees a bounded number of pages at the end of the file, in a transaction of its own, if more than a quarter of the
// file is free. Returns whether it did. The file shrinks when its write-ahead log is moved into it.
absl::StatusOr<bool> Shrink(const Connection& connection);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_FREE_SPACE_H_
