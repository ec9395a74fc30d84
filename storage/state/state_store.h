// state.db: a node's data as of one applied index, on SQLite (docs/internals/storage.md).
// It is the node's snapshot: brought up to date by what changed since the last checkpoint.
//
// LAYOUT  (PRAGMA application_id = "LKst", user_version = 8; see also storage/sqlite/database_file.h)
//   index_a, values_a, gone_a
//                   the rows of the data (core/kv/rows.h), in blocks (storage/state/block_format.h)
//   index_b, values_b, gone_b
//                   the same again
//   summary         one row
//     one             INTEGER  always 1
//     side            INTEGER  0: the data is in the tables "a"; 1: in the tables "b"
//     applied_index, applied_term, time, revision, digest
//                     INTEGER  kv::Summary
//     membership_index, membership
//                     INTEGER, BLOB  raft::EncodeMembership() of the one in force
//     row_count       INTEGER  rows of the data: a missing row is found
//     received_index, received_term, received_next
//                     INTEGER  raft::ReceivedParts: whose rows the other table holds
//     received_rows   INTEGER  how many they are. If not 0 without an index, they are being discarded
//     checksum        INTEGER  of all of the above
// INVARIANTS
//   (1) The rows of one side together are the state at summary.applied_index: Apply() and
//       StorePart() are one transaction each, synced before they return. A snapshot that is
//       complete becomes the data by a change of `side`: nothing is copied, however large it is.
//   (2) After an error the store refuses to write, as LogStore does.

#ifndef LOCKSTEP_STORAGE_STATE_STATE_STORE_H_
#define LOCKSTEP_STORAGE_STATE_STATE_STORE_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <limits>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/kv/machine/machine.h"
#include "core/kv/rows.h"
#include "core/raft/message.h"
#include "core/stored_state.h"
#include "storage/disk.h"
#include "storage/identity.h"
#include "storage/sqlite/page_size.h"

namespace lockstep::storage {

// How long another program may keep state.db locked, as tools do that look into databases or copy
// them, before that counts as a fault. Meanwhile the log grows, and the node goes on.
inline constexpr std::uint64_t kForeignLockMsMax = 60'000;

// The format above: state.db's `user_version`.
inline constexpr std::uint64_t kStateFormatVersion = 10;

// A checkpoint with this many bytes of values writes them to a value file (storage/state/value_file.h).
inline constexpr std::uint64_t kValueFileBytesMin = 1 << 20;

// So many loads of values can wait for the device at once.
inline constexpr std::size_t kLoaders = 4;

using TakeRow = std::function<absl::Status(kv::Row)>;
// Takes a row without its value (core/kv/format/row_values.h), and the reason why that cannot be read.
using TakeCorruptRow =
    std::function<absl::Status(const kv::RowView& head, const absl::Status& why)>;

// How state.db changes what the file system's free space means.
struct StateSpace {
  // Its free pages, which are used before it grows. 0 while a reader pins the write-ahead log, which cannot use them.
  std::uint64_t reusable_bytes = 0;
  // By which it will grow when the write-ahead log is moved into it.
  std::uint64_t pending_bytes = 0;
  std::uint64_t value_file_bytes = 0;
  // Its free pages, and an estimate of the deleted rows in it and in the value files.
  std::uint64_t dead_bytes = 0;
};

// The steps of a start, in this order: Open(); Create() if is_new(), else Load() or
// LoadMachine(); StartWriting(); then any number of the rest. Nothing before StartWriting() changes
// an existing state, except SetMade(); that lifts a file of an older format (storage/migrate/state_migration.h),
// all or nothing.
// (NodeStore does all of this for both files of a node.)
//
// THREADS  One thread at a time; but ReadPart() and CloseView() may be another thread's at the same
// time, and LoadValues() that of one thread for each loader, once StartWriting() has returned. Errors are those of storage/sqlite/sqlite.h.
class StateStore {
 public:
  // Opens state.db at `path` in the SQLite VFS `vfs` (empty: the default one). If there is no such
  // file, or an empty one, the store is_new(), and will have pages of `page_bytes`. Until
  // StartWriting() the file is locked against all other connections; from then on against nobody:
  // log.db's lock is the node's. See OpenLocked() for what is refused, and that refusing changes
  // nothing.
  static absl::StatusOr<StateStore> Open(const std::string& path, const std::string& vfs,
                                         const Identity& identity,
                                         std::uint64_t page_bytes = kPageBytesDefault);
  StateStore(StateStore&&) noexcept;
  StateStore& operator=(StateStore&&) noexcept;
  // Moves the write-ahead log into the file, unless there was an error or no StartWriting().
  ~StateStore();

  bool is_new() const;

  // Whether SetMade() was called: the node's log.db exists since.
  bool made() const;
  // REQUIRES: !is_new(), and StartWriting() was not called. Durable when it returns.
  absl::Status SetMade();

  // Makes the file that of a node that never ran. Durable when it returns.
  // REQUIRES: is_new().
  absl::Status Create(const FirstStart& first);

  // REQUIRES: !is_new().
  Incarnation incarnation() const;

  // The file's format when it was opened.
  std::uint64_t found_format() const;

  // The whole state, every row checked. DataLoss names the file, the table and the row.
  // REQUIRES: !is_new(), and StartWriting() was not called.
  absl::StatusOr<kv::Image> Load();
  // The state machine, without its values unless the file has an older format. DataLoss also if the rows contradict
  // each other. Reads only the index if the files have more than `verified_bytes_max`; otherwise it verifies all.
  absl::StatusOr<std::unique_ptr<kv::Machine>> LoadMachine(
      std::uint64_t verified_bytes_max = std::numeric_limits<std::uint64_t>::max());

  // As LogStore::MakeDurable(); SetMade() does so first, too.
  absl::Status MakeDurable();

  // Returns DataLoss if a value file is missing, truncated or stale. Discards an incomplete snapshot that has filled
  // the disk, which changes received().
  // REQUIRES: Create(), Load() or LoadMachine() has succeeded.
  absl::Status StartWriting();

  // Gives the file the format of the previous release, in place of StartWriting(): all or nothing, durable when it
  // returns. An older format stays. REQUIRES: as there; that release supports the cluster version.
  absl::Status Lower();

  // Turns the stored state into the one that `delta` leads to. All or nothing; durable when it
  // returns. On an error the store can no longer be used.
  // REQUIRES: StartWriting() has succeeded; the delta builds on the stored state.
  absl::Status Apply(const kv::Delta& delta);

  // Keeps a part of a snapshot beside the data, in the place of all others if it is a first one.
  // With the last part, checks all of them and makes them the data. A part that does not go on
  // where the last one ended, or does not fit, is rejected: nothing is changed then. All or
  // nothing; durable when it returns; on an error as Apply(). If what is kept is damaged, it is
  // forgotten as well, as far as possible: else every later start would end here again.
  // storage/snapshot/snapshot_space.h says what fits beside `reserve_bytes`.
  // REQUIRES: StartWriting() has succeeded.
  absl::StatusOr<PartOutcome> StorePart(const raft::SnapshotPart& part,
                                        std::uint64_t reserve_bytes = 0);

  // As LoadMachine(), without verifying values. REQUIRES: StartWriting() has succeeded.
  absl::StatusOr<std::unique_ptr<kv::Machine>> ReloadMachine();

  // Up to where StorePart() has got; lifting a file forgets that. REQUIRES: as StartWriting().
  raft::ReceivedParts received() const;

  // Removes the parts that are kept. Durable when it returns; on an error as Apply().
  // REQUIRES: StartWriting() has succeeded.
  absl::Status ForgetParts();

  // Moves the write-ahead log into state.db, durably. Closing does so too, but SQLite reports no error there: call
  // this before the file is moved without its log. REQUIRES: StartWriting() has succeeded; no view is open.
  absl::Status EmptyWal();

  // Reads a part of a view: of what the last Apply() or StorePart() before the first call with its
  // number has left, whatever is written since; every row checked. A view stays until another one
  // is asked for or CloseView() is called, and while it does the write-ahead log keeps growing.
  // After an error of its own it refuses everything. REQUIRES: StartWriting() has succeeded;
  // wanted.offset is 0 or the `next` of a part.
  absl::StatusOr<raft::SnapshotPart> ReadPart(const raft::PartWanted& wanted);
  absl::Status CloseView();

  // Returns the pin that a StateReader needs. Thread-safe. REQUIRES: StartWriting() has succeeded.
  std::shared_ptr<void> PinValueFiles() const;
  std::string path() const;
  std::string vfs() const;

  // As ValueReader::Read(). REQUIRES: the file has today's format; loader < kLoaders.
  absl::StatusOr<std::vector<Bytes>> LoadValues(std::span<const std::uint64_t> rows,
                                                std::size_t loader = 0);

  // Gives `take` the rows of all keys, in their order, and `take_corrupt` those whose value is corrupt.
  // REQUIRES: LoadMachine() has succeeded on a file of today's format.
  absl::Status ReadKeyRows(const TakeRow& take, const TakeCorruptRow& take_corrupt) const;

  // What the write-ahead log may still take from the file system; unlimited until the first call. Shrinking the file
  // and merging its blocks use only a part of that, and wait while a reader pins the write-ahead log.
  void SetDiskFreeBytes(std::uint64_t bytes);

  // Lets Apply() and Maintain() create value files for at least `bytes_min` of values, once the cluster version allows
  // it. By default all values are written to state.db, which can then be moved as one file.
  void UseValueFiles(std::uint64_t bytes_min);
  // Returns the numbers of the value files that the index refers to. REQUIRES: StartWriting() was not called.
  std::set<std::uint32_t> LoadedValueFiles() const;

  // On an error as Apply(). REQUIRES: StartWriting() has succeeded.
  absl::StatusOr<MaintenanceResult> Maintain(const Maintenance& maintenance);

  // Does one bounded step of defragmentation; other calls may come between two steps. With kDone, no byte of a row that
  // was removed before the first step remains in state.db, its write-ahead log or a value file, even after a power cut.
  // Makes no progress while a reader pins the write-ahead log. On an error as Apply().
  // REQUIRES: StartWriting() has succeeded.
  absl::StatusOr<DefragmentResult> Defragment();

  // REQUIRES: StartWriting() has succeeded.
  absl::StatusOr<StateSpace> Space() const;

  // Of the file and the write-ahead log.
  std::uint64_t size_bytes() const;

 private:
  class Impl;
  explicit StateStore(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_STATE_STATE_STORE_H_
