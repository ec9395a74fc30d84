// Reads the rows of one side of state.db in their order (storage/state/block_format.h).

#ifndef LOCKSTEP_STORAGE_STATE_STATE_ROWS_H_
#define LOCKSTEP_STORAGE_STATE_STATE_ROWS_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "core/kv/machine/machine.h"
#include "core/kv/rows.h"
#include "storage/sqlite/sqlite.h"
#include "storage/state/block_format.h"
#include "storage/state/state_blocks.h"
#include "storage/state/state_tables.h"

namespace lockstep::storage {

enum class Values : std::uint8_t {
  kJoined,          // rows are whole
  kJoinedIfIntact,  // the same, but a row whose value is corrupt is a head, and no error
  kVerified,        // rows are heads; their values are read and checked
  kSkipped,         // rows are heads
};

class RowReader {
 public:
  RowReader() = default;  // to be assigned to before use
  // Notes in `blocks`, if it is given, where the rows are that were read. It and `connection` must outlive
  // this object.
  RowReader(const Connection& connection, Side side, Values values = Values::kJoined,
            StateBlockMap* blocks = nullptr)
      : cursor_(connection, side), values_(values), blocks_(blocks) {}

  // Goes to before the first row whose id is greater.
  void Start(std::uint64_t after);
  // Goes to the next row; false after the last one. DataLoss names the block that is corrupt.
  absl::StatusOr<bool> Next();
  // The row, until the next call of Next() or Stop().
  const RowView& row() const { return row_; }
  // With kJoinedIfIntact: why row() is a head.
  const absl::Status& corruption() const { return corruption_; }
  // Ends the walk, so that it holds on to nothing.
  void Stop();

 private:
  absl::StatusOr<bool> NextBlock();

  BlockCursor cursor_;
  Values values_ = Values::kJoined;
  StateBlockMap* blocks_ = nullptr;
  std::uint64_t last_id_ = 0;  // of the blocks that were read
  std::uint64_t after_ = 0;
  std::size_t next_ = 0;  // in the block
  std::size_t count_ = 0;
  std::string content_;
  RowView row_;
  bool has_values_ = false;  // of the block
  absl::Status corruption_;
};

// All rows of one side, of which there are `count`, and where they are.
struct StoredRows {
  std::vector<kv::Row> rows;
  StateBlockMap blocks;
};
absl::StatusOr<StoredRows> ReadRows(const Connection& connection, Side side, std::uint64_t count);

// DataLoss unless the side has as many rows as its summary says.
absl::Status CheckCount(const Connection& connection, Side side, std::uint64_t found,
                        std::uint64_t count);

// The state machine of one side, which has `count` rows.
struct StoredMachine {
  std::unique_ptr<kv::Machine> machine;  // null if the rows contradict each other or the summary
  StateBlockMap blocks;
};
absl::StatusOr<StoredMachine> ReadMachine(const Connection& connection, Side side,
                                          std::uint64_t count, const kv::Summary& summary,
                                          const raft::MembershipAt& membership, Values values,
                                          std::string* contradiction);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_STATE_STATE_ROWS_H_
