// Writes the rows of state.db (storage/state/block_format.h), so that a checkpoint costs what has changed: what is new
// fills blocks of its own, and of what is gone a block notes one bit.
//
// INVARIANTS
//   (1) The rows of a block have lower ids than those of the next one.
//   (2) Rows whose ids differ in the highest byte are in different blocks. Those of one table of
//       the data (core/kv/format/tables.h) are then changed without writing those of another.
//   (3) At least a quarter of each block is in use, and where there is less than 8 KiB in one, there
//       is much more or much less in its neighbours. This may be restored later if the disk lacks space.

#ifndef LOCKSTEP_STORAGE_STATE_STATE_BLOCKS_H_
#define LOCKSTEP_STORAGE_STATE_STATE_BLOCKS_H_

#include <cstddef>
#include <cstdint>
#include <limits>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/kv/rows.h"
#include "storage/sqlite/sqlite.h"
#include "storage/state/block_format.h"
#include "storage/state/state_tables.h"

namespace lockstep::storage {

using kv::RowView;

// A block takes no more rows than fit into so many bytes before compression, but at least one.
inline constexpr std::size_t kBlockBytes = 32 << 10;

// INVARIANT 2.
constexpr bool MayShareBlock(std::uint64_t a, std::uint64_t b) { return (a ^ b) >> 56 == 0; }

// What the writer keeps in memory of each block.
struct StateBlock {
  struct Row {
    std::uint64_t id = 0;
    std::uint32_t bytes = 0;
    bool is_gone = false;
  };

  void Add(const RowView& head);
  void SetGone(Row& row);

  std::vector<Row> rows;  // by ID, ascending
  std::uint32_t bytes = 0;
  std::uint32_t bytes_in_use = 0;
};
using StateBlockMap = std::map<std::uint64_t, StateBlock>;  // by the block's ID

// Writes to one side. Each function needs an open transaction. After an error, or if the transaction
// is not committed, the object no longer knows what is in the file.
class BlockWriter {
 public:
  // `connection` must outlive this object.
  BlockWriter(const Connection& connection, Side side);

  // The side holds these blocks: to be told once, unless it is empty.
  void Resume(StateBlockMap blocks);

  // Adds a row after all that are there, or are pending; Flush() writes what is pending.
  absl::Status Append(std::uint64_t id, std::string_view content);
  absl::Status Flush();

  // Removes, changes and adds rows. DataLoss for one that should be there and is not: it was lost
  // by the file, or never there. It rewrites about `tidy_bytes_max` for INVARIANT 3, and defers the rest to later calls.
  absl::Status Apply(const kv::Delta& delta,
                     std::uint64_t tidy_bytes_max = std::numeric_limits<std::uint64_t>::max());
  bool has_deferred() const { return !deferred_.empty(); }

  // Removes all rows.
  absl::Status Clear();

 private:
  using Place = StateBlockMap::iterator;

  absl::Status Append(const kv::SplitRow& row);
  absl::Status Remove(std::uint64_t id);
  absl::Status Insert(const std::vector<RowView>& rows);
  // Makes blocks anew from `first` on and before `last`, of what is left of their rows and these,
  // whose ids are between theirs.
  absl::Status Rewrite(Place first, Place last, const std::vector<RowView>& added);
  absl::Status Delete(Place first, Place last);
  // Keeps INVARIANT 3 around a block that has changed, and writes which of its rows are gone. Subtracts what it
  // rewrites from `budget`.
  absl::Status Tidy(std::uint64_t block, std::uint64_t* budget);
  absl::Status WriteGone(std::uint64_t block, const StateBlock& content);

  const Connection* connection_;
  Side side_;
  BlockCursor cursor_;
  Statement insert_;
  Statement insert_values_;
  Statement delete_;
  Statement delete_values_;
  Statement set_gone_;
  Statement delete_gone_;

  StateBlockMap blocks_;
  std::set<std::uint64_t> changed_;   // blocks, by Apply()
  std::set<std::uint64_t> deferred_;  // blocks that may violate INVARIANT 3
  // The block that Append() fills.
  StateBlock pending_;
  std::string pending_index_;
  std::string pending_values_;
  // Buffers.
  std::string head_;
  std::string compressed_;
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_STATE_STATE_BLOCKS_H_
