// A file to which batches of bytes are added atomically and durably. It stores the Raft log (log.db-entries). Obsolete
// batches are overwritten, so the file stops growing, and a batch costs one write and one sync (two of each when the
// file grows).
//
// LAYOUT  blocks of 512 bytes; all numbers are little-endian
//   checksum   4 bytes    covers the owner and the rest of the block
//   batch      8 bytes    the number of the block's batch, from 1
//   index      4 bytes    the block's index in its batch, from 0
//   content    496 bytes  the next bytes of the batch, padded with zeros
// The content of a batch begins with
//   size       8 bytes    the number of bytes after these three fields
//   previous   8 bytes    the number of the previous batch, or 0
//   first      8 bytes    the number of the first live batch, which may be this one; earlier ones are obsolete
// A block with batch 0 is a size block, which release 0.2 treats as free space. Its content begins with
//   blocks     8 bytes    the number of blocks at the start of the file that have been durable and valid
// Size blocks fill the space that was never used. One, the anchor, is kept up to date: block 0, or the lowest free
// block while a batch of release 0.2 still occupies block 0.
// INVARIANTS
//   (1) A batch is written only after the previous one is durable. So the last batch may lack blocks after a power
//       cut, but a batch that a later one refers to was complete, and is corrupt if it lacks any.
//   (2) A batch is overwritten only after a durable batch has declared it obsolete.
//   (3) No batch number is reused, not even that of an unfinished batch.
//   (4) The file never shrinks, and a valid block is only replaced by a valid one, so a size block stays true. A power
//       cut leaves each block old or new: zeros, or the end of the file, can only come after the recorded size, and
//       other invalid blocks never. Anything else is corruption, wherever it is: later batches may have been there.
//   (5) The recorded size covers a batch before Add() or MakeDurable() returns.
// LIMITS  Blocks that revert to earlier contents look like a power cut. So do zeros and truncation that remove an
// anchor which is not yet block 0.

#ifndef LOCKSTEP_STORAGE_LOG_BATCH_FILE_H_
#define LOCKSTEP_STORAGE_LOG_BATCH_FILE_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "storage/file/raw_file.h"

namespace lockstep::storage {

// Not thread-safe. Errors are DataLoss and I/O errors. `vfs` names a SQLite VFS. A failed write makes the object
// unusable.
class BatchFile {
 public:
  // Creates or truncates the file, which becomes durable with the first batch. `owner` seeds the checksums: Open() must
  // be given the same, or it reports corruption.
  static absl::StatusOr<BatchFile> Create(const std::string& path, const std::string& vfs,
                                          std::uint64_t owner);
  // Scans the file without changing it. Returns DataLoss if it is missing or corrupt, or a live batch is incomplete.
  static absl::StatusOr<BatchFile> Open(const std::string& path, const std::string& vfs,
                                        std::uint64_t owner);

  // Calls visit(number, content) for each live batch in order, and stops at the first error.
  using Visit = std::function<absl::Status(std::uint64_t number, std::string_view content)>;
  absl::Status Read(const Visit& visit) const;

  // Makes the batches that Open() found durable, even if their writer's sync failed. Call it between Open() and Add().
  absl::Status MakeDurable();

  // Durably adds a batch, and makes all batches before `first` obsolete. REQUIRES: first <= next_number().
  absl::Status Add(std::string_view content, std::uint64_t first);

  // Durably overwrites all obsolete batches. REQUIRES: Add() has succeeded.
  absl::Status EraseObsolete();

  std::uint64_t next_number() const { return next_; }
  std::uint64_t size_bytes() const;

 private:
  // The contiguous blocks [begin, end).
  struct Run {
    std::uint64_t begin = 0;
    std::uint64_t end = 0;
  };
  struct Batch {
    std::uint64_t number = 0;
    std::vector<Run> runs;
  };
  class Scanner;

  BatchFile(std::string path, std::string vfs, std::uint64_t owner);

  absl::Status ReadBlocks(const Batch& batch, std::string* blocks) const;
  std::string Encode(std::uint64_t number, std::string_view content, std::uint64_t first) const;
  std::vector<Run> Allocate(std::uint64_t count);
  absl::Status Write(const std::vector<Run>& runs, std::string_view blocks) const;
  absl::Status Preallocate();
  std::string SizeBlock(std::uint64_t blocks) const;
  // Writes the blocks after the recorded size again, since they may be only in the page cache.
  absl::Status RewriteUnrecorded() const;
  bool MoveAnchorDown();  // returns whether it moved
  absl::Status RecordSize();
  void Free(const std::vector<Run>& runs);

  std::string path_;
  std::string vfs_;
  std::uint64_t owner_;
  std::optional<RawFile> file_;

  std::deque<Batch> batches_;  // the live batches
  std::deque<Run> free_;       // in allocation order
  std::uint64_t blocks_ = 0;   // in the file
  std::uint64_t next_ = 1;
  std::optional<std::uint64_t> anchor_;  // its position; none until a block is free
  std::uint64_t recorded_ = 0;           // the largest count in any size block
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_LOG_BATCH_FILE_H_
