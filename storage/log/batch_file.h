// A file to which batches of bytes are added, each durably, and all of it or nothing. What is not needed any
// more is written over, so that the file stops growing, and a batch costs one write and one sync (two of each
// when the file grows).
//
// LAYOUT  blocks of 512 bytes; all numbers with their lowest byte first
//   checksum   4 bytes    of the owner, and of the rest of the block
//   batch      8 bytes    number of the batch that the block belongs to, from 1
//   place      4 bytes    of the block in it, from 0
//   content    496 bytes  of the batch, where the block before has ended; zeros after its end
// The content of a batch begins with
//   size       8 bytes    of what follows these three numbers
//   previous   8 bytes    number of the batch before it; 0: there was none
//   first      8 bytes    number of the first batch that is needed, which may be this one
// A block with batch 0 is a size block, which release 0.2 takes for free space. Its content begins with
//   blocks     8 bytes    so many blocks, from the start of the file, have been durable and valid
// Size blocks fill the space that was never used. One, the anchor, is kept up to date: block 0, or the lowest free one
// while a batch of release 0.2 still lies there.
// INVARIANTS
//   (1) A batch is begun when the one before it is durable. So the last one may lack blocks because the power was
//       cut; one that a later one names was whole, and is damaged if it lacks any.
//   (2) A batch is written over when a durable one says that it is not needed.
//   (3) No number is used twice, not even that of a batch that was never finished.
//   (4) The file never shrinks, and a valid block is only replaced by a valid one, so a size block stays true. A power
//       cut leaves each block old or new: zeros, or the end of the file, can only come after the recorded size, and
//       other invalid blocks never. Anything else is corruption, wherever it is: later batches may have been there.
//   (5) The recorded size covers a batch before Add() or MakeDurable() returns.
// LIMITS  Blocks that revert to earlier contents look like a power cut. So do zeros and truncation that take away an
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

// One thread at a time. Errors are those of storage/file/raw_file.h, and DataLoss. After one of a function that writes the
// file can no longer be used.
class BatchFile {
 public:
  // Makes the file anew, whatever it held. It is durable with the first batch. `owner` is told again to whoever
  // opens it: a file of somebody else is damaged.
  static absl::StatusOr<BatchFile> Create(const std::string& path, const std::string& vfs,
                                          std::uint64_t owner);
  // Finds the batches of a file, and changes nothing. DataLoss if there is no such file, if it is corrupt, or
  // if a batch that is needed is not whole.
  static absl::StatusOr<BatchFile> Open(const std::string& path, const std::string& vfs,
                                        std::uint64_t owner);

  // Calls visit(number, content) for each batch that is needed, in their order, until it fails.
  using Visit = std::function<absl::Status(std::uint64_t number, std::string_view content)>;
  absl::Status Read(const Visit& visit) const;

  // What was read is durable when this returns, even if the sync of whoever wrote it has failed. To be called before
  // Add(), unless the file was created.
  absl::Status MakeDurable();

  // Adds a batch, which is durable when this returns. All before `first` are no longer needed.
  // REQUIRES: first <= next_number().
  absl::Status Add(std::string_view content, std::uint64_t first);

  std::uint64_t next_number() const { return next_; }
  std::uint64_t size_bytes() const;

 private:
  // Blocks that follow each other in the file.
  struct Run {
    std::uint64_t begin = 0;
    std::uint64_t end = 0;
  };
  struct Batch {
    std::uint64_t number = 0;
    std::vector<Run> runs;
  };
  class Finder;

  BatchFile(std::string path, std::string vfs, std::uint64_t owner);

  absl::Status ReadBlocks(const Batch& batch, std::string* blocks) const;
  std::string Encode(std::uint64_t number, std::string_view content, std::uint64_t first) const;
  std::vector<Run> Take(std::uint64_t count);
  absl::Status Write(const std::vector<Run>& runs, std::string_view blocks) const;
  absl::Status PrepareMore();
  std::string SizeBlock(std::uint64_t blocks) const;
  absl::Status RewriteUnrecorded() const;
  bool MoveAnchorDown();
  absl::Status RecordSize();
  void Free(const std::vector<Run>& runs);

  std::string path_;
  std::string vfs_;
  std::uint64_t owner_;
  std::optional<RawFile> file_;

  std::deque<Batch> batches_;  // that are needed
  std::deque<Run> free_;       // in the order in which they will be written over
  std::uint64_t blocks_ = 0;   // in the file
  std::uint64_t next_ = 1;
  std::optional<std::uint64_t> anchor_;  // its position; none until a block is free
  std::uint64_t recorded_ = 0;           // the most blocks that a size block names
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_LOG_BATCH_FILE_H_
