// A node's Raft log and its vote: log.db, which says whose they are and has the node's lock, and log.db-entries, which
// holds them (docs/internals/storage.md). SQLite has the former. What is saved at a time is one batch of the latter
// (storage/log/batch_file.h), as storage/log/log_batch.h says; its owner is the node's incarnation.
//
// LAYOUT of log.db  (PRAGMA application_id = "LKlg", user_version = 4; see also storage/sqlite/database_file.h)
//   no tables but `identity`
// INVARIANTS
//   (1) The entries run without gaps, and neither their term nor their time decreases. The term of the
//       position before them is not above the first one's.
//   (2) The files do not shrink: what compaction leaves is written over.
//   (3) Save() is one batch, synced before it returns: after a crash either all of its writes
//       are stored or none of them.
//   (4) After an error the store refuses everything: a failed sync is reported once, and later
//       ones succeed without the data (Rebello et al., "Can Applications Recover from fsync
//       Failures?", USENIX ATC 2020).
//   (5) log.db says that it has this format only while log.db-entries is whole. With an older one log.db has all.

#ifndef LOCKSTEP_STORAGE_LOG_LOG_STORE_H_
#define LOCKSTEP_STORAGE_LOG_LOG_STORE_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/raft/message.h"
#include "storage/identity.h"
#include "storage/sqlite/page_size.h"

namespace lockstep::storage {

// The format above: log.db's `user_version`.
inline constexpr std::uint64_t kLogFormatVersion = 4;

// The steps of a start, in this order: Open(); Create() if is_new(), else Load(); StartWriting();
// then any number of Save(). Nothing before StartWriting() changes what an existing log holds; that
// lifts a file of an older format (storage/migrate/log_format_2.h), all or nothing.
// (NodeStore does all of this for both files of a node.)
//
// One thread at a time. Errors are those of storage/sqlite/sqlite.h.
class LogStore {
 public:
  // Opens log.db at `path` in the SQLite VFS `vfs` (empty: the default one), with a lock that no
  // second process or connection gets past. If there is no such file, or an empty one, the store
  // is_new(), and will have pages of `page_bytes`. See OpenLocked() for what is refused, and that
  // refusing changes nothing.
  static absl::StatusOr<LogStore> Open(const std::string& path, const std::string& vfs,
                                       const Identity& identity,
                                       std::uint64_t page_bytes = kPageBytesDefault);
  LogStore(LogStore&&) noexcept;
  LogStore& operator=(LogStore&&) noexcept;
  ~LogStore();

  bool is_new() const;

  // Makes the file that of a node that never ran. Durable when it returns.
  // REQUIRES: is_new().
  absl::Status Create(Incarnation incarnation);

  // REQUIRES: !is_new().
  Incarnation incarnation() const;

  // The file's format when it was opened.
  std::uint64_t found_format() const;

  // What Save() has stored, all of it checked. DataLoss names the file and the place.
  // REQUIRES: !is_new().
  absl::StatusOr<raft::DurableState> Load();

  // What was read is durable when this returns, whatever became of earlier syncs. Create() and
  // StartWriting() do so first, if it was not done: for who changes another file before this one.
  absl::Status MakeDurable();

  // REQUIRES: Create() or Load() has succeeded.
  absl::Status StartWriting();

  // Stores all `writes`, in order, in one batch, and syncs it. On an error it is not known
  // what the file holds, and the store can no longer be used.
  // REQUIRES: StartWriting() has succeeded; the writes' ids are consecutive, in and across calls;
  // each write fits the log as the ones before it have left it.
  absl::Status Save(std::span<const raft::Write> writes);

  // Where the entries are, if log.db-entries is a link (storage/log/log_link.h).
  // REQUIRES: Create() or Load() has succeeded.
  const std::optional<std::string>& link_target() const;

  // Reads and checks the entries, writes them durably to a new file at `path`, and uses that from now on. Before any
  // Save(), the caller must replace log.db-entries with that file or a link to it.
  // REQUIRES: the log has today's format, and Save() was not called.
  absl::Status Relocate(const std::string& path);

  // Of both files.
  std::uint64_t size_bytes() const;

 private:
  class Impl;
  explicit LogStore(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_LOG_LOG_STORE_H_
