// Iterates over a consistent view of state.db while the node keeps writing. SQLite's write-ahead log grows for as long
// as the reader exists.

#ifndef LOCKSTEP_STORAGE_SNAPSHOT_STATE_READER_H_
#define LOCKSTEP_STORAGE_SNAPSHOT_STATE_READER_H_

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "core/kv/types.h"
#include "storage/sqlite/sqlite.h"
#include "storage/state/state_rows.h"
#include "storage/state/state_tables.h"

namespace lockstep::storage {

// Not thread-safe, but has its own connection, so it may run on another thread than the store.
class StateReader {
 public:
  // Opens a view of the last commit. REQUIRES: StateStore::StartWriting() has succeeded for the file at `path`, and the
  // store outlives the reader. If the store may be serving a Raft snapshot, `pin` is from its PinValueFiles().
  static absl::StatusOr<std::unique_ptr<StateReader>> Open(const std::string& path,
                                                           const std::string& vfs,
                                                           std::shared_ptr<void> pin = nullptr);

  const kv::Summary& summary() const { return stored_.summary; }

  // Positions the reader before the first row whose ID is greater than `after`. By default, rows include their values.
  void Start(std::uint64_t after, Values values = Values::kJoined) {
    rows_ = RowReader(*connection_, stored_.side, values);
    rows_.Start(after);
  }
  // Advances to the next row, and returns false at the end. A DataLoss error names the corrupt block.
  absl::StatusOr<bool> Next() { return rows_.Next(); }
  // Returns the current row, which is valid until the next Start() or Next().
  const RowView& row() const { return rows_.row(); }

 private:
  StateReader(std::unique_ptr<Connection> connection, StoredSummary stored,
              std::shared_ptr<void> pin)
      : pin_(std::move(pin)), connection_(std::move(connection)), stored_(std::move(stored)) {}

  const std::shared_ptr<void> pin_;
  std::unique_ptr<Connection> connection_;
  const StoredSummary stored_;
  RowReader rows_;
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_SNAPSHOT_STATE_READER_H_
