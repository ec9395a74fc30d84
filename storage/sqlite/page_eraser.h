// Zeroes the unused bytes within the pages of a database, where SQLite leaves pieces of deleted and moved rows. SQLite's
// own means do not suffice: secure_delete does not reach what is already there, and VACUUM needs space for two copies
// and blocks all writes.
//
// It writes to the file directly, while the write-ahead log is empty. No byte that SQLite interprets changes, so neither
// a torn write nor a concurrent reader sees a difference. Free pages are left to Shrink().

#ifndef LOCKSTEP_STORAGE_SQLITE_PAGE_ERASER_H_
#define LOCKSTEP_STORAGE_SQLITE_PAGE_ERASER_H_

#include <cstdint>
#include <optional>
#include <set>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "storage/sqlite/free_space.h"
#include "storage/sqlite/sqlite.h"
#include "storage/sqlite/wal_check.h"

namespace lockstep::storage {

// One pass over a database that has incremental vacuum and no indexes. Transactions may come between its steps.
class PageEraser {
 public:
  // Call this before each checkpoint. SQLite can move a page with its unused bytes to a position that the pass has
  // left behind, so the pages in the write-ahead log are visited again.
  absl::Status NoteWal(const Connection& writer, std::uint64_t page_bytes);

  // Durably erases in those pages and up to `count` further ones. Returns true at the end of the file, and DataLoss for
  // a malformed page, which stays unchanged. REQUIRES: all of the write-ahead log has been moved into the file.
  absl::StatusOr<bool> Step(const Connection& writer, const PageCounts& pages, std::uint64_t count);

 private:
  std::uint64_t next_ = 2;  // page 1 has only ever held the schema
  std::set<std::uint64_t> due_;
  // A reader can delay the checkpoint for minutes, so each frame is read only once.
  WalCursor noted_;
  std::optional<std::uint64_t> noted_commits_;
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_SQLITE_PAGE_ERASER_H_
