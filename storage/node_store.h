// The two files of a node in one folder: log.db and state.db.
//
// INVARIANTS
//   (1) A node forgets nothing because a file was lost: if either file is gone, the other is
//       refused.
//   (2) On a node's first start state.db is made first, then log.db, then state.db is marked as
//       made; all durable before Open() returns. A crash in between leaves a state.db without the
//       mark, which has promised nothing to anybody: the next start goes on from there.

#ifndef LOCKSTEP_STORAGE_NODE_STORE_H_
#define LOCKSTEP_STORAGE_NODE_STORE_H_

#include <cstdint>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/stored_state.h"
#include "storage/identity.h"
#include "storage/log/log_store.h"
#include "storage/sqlite/page_size.h"
#include "storage/state/state_store.h"

namespace lockstep::storage {

// What a node's folder must hold when the node starts.
enum class Expect : std::uint8_t {
  kFilesOrNone,  // its files, or none yet: a first start
  kFiles,        // its files: it has been started before. A node that lost them has forgotten its
                 // votes and what it acknowledged, and must not take part under its old identity.
};

// How the data is given to whom has opened the files.
enum class Data : std::uint8_t {
  kRows,          // as StoredState::image
  kMachine,       // as StoredState::machine, without the values, which are verified
  kIndex,         // the same, but the values are not read
  kIndexIfLarge,  // as kMachine while that takes a fraction of a second, otherwise as kIndex
};

// A node's files as they are: locked against every other process while this lives, read and
// checked, and not changed.
struct NodeFiles {
  LogStore log;
  StateStore state;
  StoredState stored;
};

// Errors are those of NodeStore::Open().
absl::StatusOr<NodeFiles> LockNodeFiles(const std::string& folder, const std::string& vfs,
                                        const Identity& identity, Expect expect = Expect::kFiles,
                                        std::uint64_t page_bytes = kPageBytesDefault,
                                        Data data = Data::kRows);

// Converts the files for a rollback to the previous release: all or nothing, and durable when it returns.
// FailedPrecondition if the state or the log has a higher cluster version than that release.
absl::Status LowerNodeFiles(NodeFiles files);
// Returns that error without changing anything.
absl::Status CheckMayLower(const StoredState& stored);

class NodeStore {
 public:
  // Opens the files of `identity` in `folder`, which must exist, through the SQLite VFS `vfs`
  // (empty: the default one), and reads and checks all that they hold. Makes them if neither is
  // there and that is expected, as `first` says, with pages of `page_bytes`. An error names the
  // file and the cause, and has changed no existing database:
  //   FailedPrecondition  another node's or program's file, a newer format, no such folder, or no
  //                       files where some are expected
  //   DataLoss            a damaged file, one of the two is missing, or they are not a pair
  //   Unavailable         another process runs on this folder
  //   and those of storage/sqlite/sqlite.h
  static absl::StatusOr<NodeStore> Open(const std::string& folder, const std::string& vfs,
                                        const Identity& identity, const FirstStart& first = {},
                                        Expect expect = Expect::kFilesOrNone,
                                        std::uint64_t page_bytes = kPageBytesDefault,
                                        Data data = Data::kRows);
  // The same for files that are locked already.
  static absl::StatusOr<NodeStore> Open(NodeFiles files, const FirstStart& first);
  // Like Open(), for a caller that has no FirstStart. Returns NotFound if state.db has yet to be filled.
  static absl::StatusOr<NodeStore> Reopen(const std::string& folder, const std::string& vfs,
                                          const Identity& identity, Expect expect, Data data);

  // Of the files: FirstStart's, of when they were made.
  Incarnation incarnation() const { return log_.incarnation(); }

  // Moves out what the files held when they were opened.
  StoredState TakeStored() { return std::move(stored_); }

  // May be used by two threads at the same time; see StateStore for a third one.
  LogStore& log() { return log_; }
  StateStore& state() { return state_; }

 private:
  explicit NodeStore(NodeFiles files)
      : log_(std::move(files.log)),
        state_(std::move(files.state)),
        stored_(std::move(files.stored)) {}

  LogStore log_;  // has the lock of the folder
  StateStore state_;
  StoredState stored_;
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_NODE_STORE_H_
