// What state.db held at one moment, read part by part while it is written to.
//
// A view is a read transaction of a connection of its own. As long as it lasts, SQLite cannot move
// what was written since from the write-ahead log into the file, so that log grows by all
// that is written. raft::Config bounds
// how long a view is kept and how much may be written meanwhile.

#ifndef LOCKSTEP_STORAGE_SNAPSHOT_STATE_VIEW_H_
#define LOCKSTEP_STORAGE_SNAPSHOT_STATE_VIEW_H_

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/raft/message.h"
#include "storage/sqlite/sqlite.h"
#include "storage/state/state_rows.h"
#include "storage/state/state_tables.h"

namespace lockstep::storage {

// A connection to state.db that only reads, beside the one that writes.
absl::StatusOr<std::unique_ptr<Connection>> ConnectToRead(const std::string& path,
                                                          const std::string& vfs);

class StateView {
 public:
  // Opens the connection, and no view yet.
  static absl::StatusOr<std::unique_ptr<StateView>> Open(const std::string& path,
                                                         const std::string& vfs);

  // As StateStore::ReadPart(). After an error it can no longer be used.
  absl::StatusOr<raft::SnapshotPart> ReadPart(const raft::PartWanted& wanted);

  // Lets go of what the view held, if there is one.
  absl::Status Close();

  std::uint64_t number() const { return number_; }

 private:
  explicit StateView(std::unique_ptr<Connection> connection) : connection_(std::move(connection)) {}
  absl::Status Begin(std::uint64_t number);

  std::unique_ptr<Connection> connection_;
  std::uint64_t number_ = 0;  // of the view; 0: there is none
  StoredSummary stored_;      // of it
  RowReader rows_;
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_SNAPSHOT_STATE_VIEW_H_
