// Loads single values from state.db, also while another connection writes checkpoints.

#ifndef LOCKSTEP_STORAGE_STATE_VALUE_READER_H_
#define LOCKSTEP_STORAGE_STATE_VALUE_READER_H_

#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "absl/status/statusor.h"
#include "core/bytes.h"
#include "storage/sqlite/sqlite.h"
#include "storage/state/block_format.h"

namespace lockstep::storage {

class ValueReader {
 public:
  // `connection` must outlive this.
  explicit ValueReader(const Connection& connection,
                       const std::shared_ptr<ValueFileReaders>& readers = nullptr);

  // Returns the values of `rows`, whose IDs must ascend. The value of a missing row is empty.
  // A value that was stored as a frame of its own is returned as that frame, which is shorter than the value.
  absl::StatusOr<std::vector<Bytes>> Read(std::span<const std::uint64_t> rows);

 private:
  absl::StatusOr<std::vector<Bytes>> TryRead(std::span<const std::uint64_t> rows);

  const Connection& connection_;
  Statement select_side_;
  // select_side_ finds the side that holds the data.
  BlockCursor a_;
  BlockCursor b_;
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_STATE_VALUE_READER_H_
