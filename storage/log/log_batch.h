// Encodes and decodes one atomic write to the Raft log as a batch (storage/log/batch_file.h).
//
// LAYOUT  all numbers are little-endian
//   current_term, voted_for
//                   8 bytes each: as of this batch
//   log_index, term 8 bytes each: the position before the first entry of the log, as of this batch
//   then entries, each with
//   size            4 bytes  of the payload
//   kind            1 byte   raft::EntryKind
//   index, term, time
//                   8 bytes each; time is in nanoseconds from 0, and each leader continues it from its last entry
//   payload
// INVARIANT  An entry replaces any previous entry with the same index, in this batch or an earlier one, and
// all entries after that one.

#ifndef LOCKSTEP_STORAGE_LOG_LOG_BATCH_H_
#define LOCKSTEP_STORAGE_LOG_LOG_BATCH_H_

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/raft/message.h"

namespace lockstep::storage {

// Builds batches, and reuses its buffer unless that is large.
class LogBatchWriter {
 public:
  LogBatchWriter() { Clear(); }

  // Starts a new, empty batch.
  void Clear();
  // Prevents the copies and the excess capacity of a buffer that grows by doubling.
  void Reserve(std::span<const raft::Write> writes);
  void Append(const raft::Entry& entry);
  // Returns the encoded batch, which is valid until the next call.
  std::string_view Finish(const raft::HardState& hard_state, const raft::LogPosition& base);

 private:
  std::string bytes_;
};

// Rebuilds the log from the batches that log compaction has not freed.
class LogBatchReader {
 public:
  // Decodes the next batch. Returns an error message, which is empty on success.
  std::string Read(std::string_view batch);
  // Returns the last index in the last batch, or 0 if that batch has no entries.
  Index last_index() const { return last_index_; }

  // Returns the log, and sets `error` if it is inconsistent. Call it once, after the last batch.
  raft::DurableState Finish(std::string* error);

 private:
  raft::HardState hard_state_;
  raft::LogPosition base_;
  std::vector<raft::Entry> entries_;  // may include compacted entries
  Index last_index_;
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_LOG_LOG_BATCH_H_
