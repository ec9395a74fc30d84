// What the log stores at a time, as the bytes of one batch (storage/log/batch_file.h).
//
// LAYOUT  all numbers with their lowest byte first
//   current_term, voted_for
//                   8 bytes each: as of this batch
//   log_index, term 8 bytes each: the position before the first entry of the log, as of this batch
//   then entries, each with
//   size            4 bytes  of the payload
//   kind            1 byte   raft::EntryKind
//   index, term, time
//                   8 bytes each
//   payload
// INVARIANT  An entry takes the place of the one with the same index before it, in this batch or an earlier one, and
// of all that follow that one.

#ifndef LOCKSTEP_STORAGE_LOG_LOG_BATCH_H_
#define LOCKSTEP_STORAGE_LOG_LOG_BATCH_H_

#include <string>
#include <string_view>
#include <vector>

#include "core/raft/message.h"

namespace lockstep::storage {

// Makes one batch after the other.
class LogBatchWriter {
 public:
  LogBatchWriter() { Clear(); }

  // Forgets the entries of the batch.
  void Clear();
  void Append(const raft::Entry& entry);
  // The batch, until the next change.
  std::string_view Finish(const raft::HardState& hard_state, const raft::LogPosition& base);

 private:
  std::string bytes_;
};

// Makes a log of the batches that are needed for it.
class LogBatchReader {
 public:
  // Returns what is wrong with the next batch, or nothing.
  std::string Read(std::string_view batch);
  // Of the last batch; 0 if it has no entries.
  Index last_index() const { return last_index_; }

  // To be called once, after the last batch. Sets `wrong` to what is wrong with the log, if anything is.
  raft::DurableState Finish(std::string* wrong);

 private:
  raft::HardState hard_state_;
  raft::LogPosition base_;
  std::vector<raft::Entry> entries_;  // some of which may be compacted
  Index last_index_;
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_LOG_LOG_BATCH_H_
