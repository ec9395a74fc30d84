// Reads the rows of one side of state.db in ID order (storage/state/block_format.h).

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
  kJoined,          // rows include their values
  kJoinedIfIntact,  // like kJoined, but a corrupt value is omitted without an error
  kVerified,        // values are read and verified, but omitted
  kSkipped,         // values are not read
};

class RowReader {
 public:
  RowReader() = default;  // to be assigned to before use
  // Records the metadata of each block in `blocks`, unless that is null. Both it and `connection` must outlive this.
  RowReader(const Connection& connection, Side side, Values values = Values::kJoined,
            StateBlockMap* blocks = nullptr)
      : cursor_(connection, side), values_(values), blocks_(blocks) {}

  // Positions the reader before the first row whose ID is greater than `after`.
  void Start(std::uint64_t after);
  // Advances to the next row, and returns false at the end. A DataLoss error names the corrupt block.
  absl::StatusOr<bool> Next();
  // Returns the current row, which is valid until Next() or Stop() is called.
  const RowView& row() const { return row_; }
  // With kJoinedIfIntact, returns why row() lacks its value.
  const absl::Status& corruption() const { return corruption_; }
  // Stops the iteration and releases its lock.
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

// All rows of one side, and their blocks.
struct StoredRows {
  std::vector<kv::Row> rows;
  StateBlockMap blocks;
};
// Returns DataLoss unless the side has exactly `count` rows.
absl::StatusOr<StoredRows> ReadRows(const Connection& connection, Side side, std::uint64_t count);

// Returns DataLoss unless `found` equals `count`, the number of rows in the summary.
absl::Status CheckCount(const Connection& connection, Side side, std::uint64_t found,
                        std::uint64_t count);

// The state machine that was loaded from one side, and its blocks.
struct StoredMachine {
  std::unique_ptr<kv::Machine> machine;  // null if the rows contradict each other or the summary
  StateBlockMap blocks;
};
// Reads only the index.
absl::StatusOr<StoredMachine> ReadMachine(const Connection& connection, Side side,
                                          std::uint64_t count, const kv::Summary& summary,
                                          const raft::MembershipAt& membership,
                                          std::string* contradiction);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_STATE_STATE_ROWS_H_
