// Writes the rows of state.db in blocks (storage/state/block_format.h). The cost of a checkpoint is proportional to its
// changes: new rows fill new blocks, and deleting a row sets one bit.
//
// INVARIANTS
//   (1) The rows of a block have lower IDs than those of the next block.
//   (2) Rows whose IDs differ in the highest byte are in different blocks, so that changing one logical table
//       (core/kv/format/tables.h) does not rewrite another.
//   (3) At least a quarter of each block is in use, and a block with less than 8 KiB has only much larger or much
//       smaller neighbours. Restoring this may be deferred if the disk lacks space. Blocks in value files are
//       exempt: rewriting them frees nothing until their whole file is cleaned (storage/state/value_file_set.h).

#ifndef LOCKSTEP_STORAGE_STATE_STATE_BLOCKS_H_
#define LOCKSTEP_STORAGE_STATE_STATE_BLOCKS_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <limits>
#include <map>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/kv/rows.h"
#include "storage/sqlite/sqlite.h"
#include "storage/state/block_format.h"
#include "storage/state/state_block.h"
#include "storage/state/state_tables.h"
#include "storage/state/value_file_set.h"

namespace lockstep::storage {

using kv::RowView;

// The maximum size of a block before compression, unless it has only one row.
inline constexpr std::size_t kBlockBytes = 32 << 10;

// INVARIANT 2.
constexpr bool MayShareBlock(std::uint64_t a, std::uint64_t b) { return (a ^ b) >> 56 == 0; }

using StateBlockMap = std::map<std::uint64_t, StateBlock>;  // by the block's ID

// Writes to one side, that is, one of the file's two sets of tables. Each method needs an open transaction. After an
// error or a rollback, the writer no longer matches the file.
class BlockWriter {
 public:
  // `connection` and `files` must outlive this object.
  BlockWriter(const Connection& connection, Side side, ValueFileSet* files);

  // Sets the blocks that the side already holds. Call it once, unless the side is empty.
  void Resume(StateBlockMap blocks);

  const StateBlockMap& blocks() const { return blocks_; }

  // Adds a row after all stored and pending rows. Flush() writes the pending rows.
  absl::Status Append(std::uint64_t id, std::string_view content);
  absl::Status Flush();

  // Removes, changes and adds rows. Returns DataLoss if a row to remove or change is missing. Rewrites up to about
  // `compact_bytes_max` for INVARIANT 3, and defers the rest to later calls.
  absl::Status Apply(const kv::Delta& delta,
                     std::uint64_t compact_bytes_max = std::numeric_limits<std::uint64_t>::max());
  bool has_deferred() const { return !deferred_.empty(); }

  // Rewrites the live rows of a value file, which is unused afterwards.
  absl::Status Clean(std::uint32_t file);

  // Queues the blocks that have deleted rows, and all blocks of value files that may have some. Needs no transaction.
  void QueueFragmented();
  struct RewritePlan {
    std::vector<std::uint64_t> blocks;
    std::uint64_t bytes = 0;  // of their live rows
  };
  // Dequeues blocks whose rewriting writes about `bytes`, but only as many as a disk with `disk_free_bytes` can take.
  RewritePlan TakeFragmented(std::uint64_t bytes, std::uint64_t disk_free_bytes,
                             std::uint64_t page_bytes);
  bool has_fragmented() const { return !fragmented_.empty(); }
  absl::Status Defragment(const RewritePlan& plan);

  // Estimates the deleted rows' share of `used_bytes`, the pages of state.db that are not free.
  std::uint64_t DeadBytes(std::uint64_t used_bytes) const;

  // Verifies one block of each value file, which detects a stale file of the same name. Needs no transaction.
  absl::Status VerifyFileIdentities();

  // Removes all rows.
  absl::Status Clear();

 private:
  using BlockIterator = StateBlockMap::iterator;

  absl::Status Append(const kv::SplitRow& row);
  absl::Status Remove(std::span<const std::uint64_t> ids);  // ascending
  absl::Status Insert(const kv::Delta& delta);
  // Writes the pending values, and returns the column values_checksum.
  absl::StatusOr<std::uint64_t> WriteValues(std::uint64_t block);
  void Release(const StateBlock& block, std::uint64_t bytes);
  // Loads a block with its values into cursor_.
  absl::Status ReadBlock(BlockIterator it);
  void CountInline(const StateBlock& block);
  // Rebuilds the blocks [first, last) from their live rows and `added`, whose IDs lie within their range.
  absl::Status Rewrite(BlockIterator first, BlockIterator last,
                       const std::vector<kv::SplitRow>& added);
  absl::Status Delete(BlockIterator first, BlockIterator last);
  // Restores INVARIANT 3 around a changed block, and writes its deletion bitmap. Subtracts the rewritten bytes from
  // `budget`.
  absl::Status Compact(std::uint64_t block, std::uint64_t* budget);
  absl::Status WriteDeletionBitmap(std::uint64_t block, const StateBlock& content);

  const Connection* connection_;
  Side side_;
  ValueFileSet* files_;
  BlockCursor cursor_;
  Statement insert_;
  Statement insert_values_;
  Statement delete_;
  Statement delete_values_;
  Statement set_bitmap_;
  Statement delete_bitmap_;

  StateBlockMap blocks_;
  std::set<std::uint64_t> changed_;   // blocks that Apply() has changed
  std::set<std::uint64_t> deferred_;  // blocks that may violate INVARIANT 3
  struct QueuedBlock {
    std::uint64_t id = 0;
    std::uint32_t file = 0;  // if the block has another one by now, it has been rewritten
  };
  std::deque<QueuedBlock> fragmented_;
  // The totals of the blocks without a value file.
  std::uint64_t inline_bytes_ = 0;
  std::uint64_t inline_live_bytes_ = 0;
  // The block that Append() fills.
  StateBlock pending_;
  std::string pending_index_;
  std::string pending_frames_;
  std::string pending_values_;  // those without a frame
  // Buffers.
  std::string head_;
  std::string compressed_;
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_STATE_STATE_BLOCKS_H_
