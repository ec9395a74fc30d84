// Tracks the value files of state.db (storage/state/value_file.h): writes the next one, counts the live bytes in each,
// and deletes those that hold none. A sparse file is cleaned: its live rows are written again, so that it holds none.
//
// INVARIANTS
//   (1) A file is durable before state.db commits an index that refers to it.
//   (2) A file is deleted only after the commit that dropped its last block has been moved from the write-ahead log
//       into state.db. No reader then sees an earlier commit, and no torn log can bring one back.
//       A Raft snapshot prevents that move. A file that is newer than the snapshot is then deleted once all other readers
//       of earlier commits have finished, and a later commit shows that the log was not torn there.
//   (3) A crash may leave files that no index refers to. A node deletes them when it starts.

#ifndef LOCKSTEP_STORAGE_STATE_VALUE_FILE_SET_H_
#define LOCKSTEP_STORAGE_STATE_VALUE_FILE_SET_H_

#include <cstdint>
#include <limits>
#include <map>
#include <memory>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "storage/sqlite/sqlite.h"
#include "storage/state/value_file.h"
#include "storage/state/value_file_pins.h"

namespace lockstep::storage {

// Estimates how much of `disk_bytes` is dead, if they store `all_bytes` of rows, of which `live_bytes` are not deleted.
std::uint64_t DeadShare(std::uint64_t disk_bytes, std::uint64_t live_bytes,
                        std::uint64_t all_bytes);

// Not thread-safe, except for readers() and pins(). Sizes of blocks and rows are those before compression.
class ValueFileSet {
 public:
  // `state` is the writing connection to state.db, and must outlive this.
  explicit ValueFileSet(const Connection& state);

  // Records a block of `file` that has `live_bytes` in rows that are not deleted.
  void AddBlock(std::uint32_t file, std::uint64_t block, std::uint64_t live_bytes);
  // Records that rows of the file were deleted or moved.
  void Release(std::uint32_t file, std::uint64_t bytes);
  // Reads the sizes of the files, after AddBlock() for all stored blocks. Returns DataLoss if one is missing or truncated.
  absl::Status Measure();

  // Until FinishFile(), values are to be appended to a new file, which the first Append() creates.
  void BeginFile() { is_writing_ = last_number_ < std::numeric_limits<std::uint32_t>::max(); }
  bool is_writing() const { return is_writing_; }
  absl::StatusOr<ValueExtent> Append(std::string_view values);
  // Makes the new file durable, if there is one.
  absl::Status FinishFile();

  struct CleaningLimits {
    std::uint64_t bytes = 0;       // to rewrite; the last file may exceed it
    std::uint64_t disk_bytes = 0;  // a strict limit
    // Cleans a file once a sixteenth of it is dead, instead of three quarters. This is implied if the dead bytes of
    // all files exceed half of `disk_bytes`.
    bool is_disk_short = false;
    // Under heavy writes, sparse files soon become unused for free. They are then cleaned only while more than half of
    // all files is dead.
    bool is_busy = false;
    std::uint32_t after = 0;  // files up to this number cannot be deleted now
  };
  struct Cleaning {
    std::vector<std::uint32_t> files;
    std::uint64_t bytes = 0;  // an upper bound of what their live rows take on the disk
  };
  // Selects the files to clean, those with the fewest live bytes first.
  Cleaning PlanCleaning(const CleaningLimits& limits) const;
  // The IDs of the blocks that were ever in the file.
  const std::vector<std::uint64_t>& BlocksOf(std::uint32_t file) const {
    return files_.at(file).blocks;
  }

  // Returns the files that may hold deleted rows, those with the fewest live bytes first. That includes all files of
  // earlier processes, because a header's size is too coarse to rule it out.
  std::vector<std::uint32_t> FilesToDefragment() const;
  // Returns an upper bound of what the file's live values take on the disk.
  std::uint64_t LiveDiskBytes(std::uint32_t file) const;
  // Estimates the disk space of the deleted rows in all files.
  std::uint64_t DeadBytes() const;

  bool HasUnused() const;
  // Deletes the files without live bytes. REQUIRES: INVARIANT 2.
  absl::Status DeleteUnused();
  // Deletes the files that were unused at an earlier call, and that no reader can see. Call it after a commit.
  absl::Status DeleteUnpinned();
  ValueFilePins& pins() { return pins_; }

  std::uint64_t file_bytes() const { return file_bytes_; }
  const std::shared_ptr<ValueFileReaders>& readers() const { return readers_; }

 private:
  struct File {
    ValueFileSize size;
    std::uint64_t live_bytes = 0;
    std::vector<std::uint64_t> blocks;
    bool may_have_dead_rows = false;
  };

  std::vector<std::uint32_t> ListUnused() const;
  absl::Status Delete(std::uint32_t number);

  const Connection& state_;
  const std::shared_ptr<ValueFileReaders> readers_;
  std::map<std::uint32_t, File> files_;  // by number
  std::uint64_t file_bytes_ = 0;
  std::uint32_t last_number_ = 0;
  bool is_writing_ = false;
  std::unique_ptr<ValueFileWriter> writer_;
  ValueFilePins pins_;
  std::vector<std::uint32_t>
      retired_;  // unused files, which only the view and `earlier_pins_` may read
  std::weak_ptr<void> earlier_pins_;
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_STATE_VALUE_FILE_SET_H_
