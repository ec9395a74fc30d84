// All rows of state.db as of one moment, in their order, while it is written to. As storage/snapshot/state_view.h says,
// the write-ahead log grows as long as this lives.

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

// Belongs to one thread, whichever that is: the store that writes the file does not know of it.
class StateReader {
 public:
  // The moment is now. REQUIRES: StateStore::StartWriting() has succeeded for the file at `path`, and this
  // ends before the store.
  static absl::StatusOr<std::unique_ptr<StateReader>> Open(const std::string& path,
                                                           const std::string& vfs);

  const kv::Summary& summary() const { return stored_.summary; }

  // Goes to before the first row whose id is greater.
  void Start(std::uint64_t after, Values values = Values::kJoined) {
    rows_ = RowReader(*connection_, stored_.side, values);
    rows_.Start(after);
  }
  // Goes to the next row; false after the last one. DataLoss names what is damaged.
  absl::StatusOr<bool> Next() { return rows_.Next(); }
  // Until the next call of any of these.
  const RowView& row() const { return rows_.row(); }

 private:
  StateReader(std::unique_ptr<Connection> connection, StoredSummary stored)
      : connection_(std::move(connection)), stored_(std::move(stored)) {}

  std::unique_ptr<Connection> connection_;
  const StoredSummary stored_;
  RowReader rows_;
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_SNAPSHOT_STATE_READER_H_
