// The writer's record of one block of state.db. Every stored version has a row here, so the rows are encoded: each takes
// two to five bytes as a rule.

#ifndef LOCKSTEP_STORAGE_STATE_STATE_BLOCK_H_
#define LOCKSTEP_STORAGE_STATE_STATE_BLOCK_H_

#include <cstddef>
#include <cstdint>
#include <limits>
#include <span>
#include <string>
#include <utility>

#include "core/assert.h"
#include "core/base/varint.h"
#include "core/kv/rows.h"
#include "storage/state/block_format.h"

namespace lockstep::storage {

class StateBlock {
 public:
  struct Row {
    std::uint64_t id = 0;
    std::uint32_t bytes = 0;
    bool is_deleted = false;
  };

  // Reads the rows in ID order. The block must outlive it.
  class Reader {
   public:
    explicit Reader(const StateBlock& block) : next_(block.rows_.data()) {}

    // REQUIRES: fewer than size() rows were read.
    Row Next() {
      const std::uint64_t word = ReadOwnVarint(next_);
      id_ += ReadOwnVarint(next_);
      return {id_, static_cast<std::uint32_t>(word >> 1), (word & 1) != 0};
    }

   private:
    friend class StateBlock;
    const char* next_;
    std::uint64_t id_ = 0;
  };

  // `head` is a row without its value. REQUIRES: its ID is above last_id().
  void Add(const kv::RowView& head, bool is_deleted = false) {
    const std::size_t size = BytesInBlock(head);
    CORE_ASSERT(size <= std::numeric_limits<std::int32_t>::max());
    AppendVarint(size << 1 | (is_deleted ? 1U : 0U), rows_);
    AppendVarint(head.id - std::exchange(last_id_, head.id), rows_);
    ++size_;
    bytes += static_cast<std::uint32_t>(size);
    bytes_in_use += is_deleted ? 0 : static_cast<std::uint32_t>(size);
  }

  // Deletes the rows with the ascending `ids`, until one is not a live row of this block. Returns their number.
  std::size_t MarkDeleted(std::span<const std::uint64_t> ids) {
    std::size_t count = 0;
    for (Reader reader(*this);
         count < ids.size() && reader.id_ < ids[count] && ids[count] <= last_id_;) {
      const auto offset = static_cast<std::size_t>(reader.next_ - rows_.data());
      if (const Row row = reader.Next(); row.id == ids[count] && !row.is_deleted) {
        rows_[offset] |= 1;
        bytes_in_use -= row.bytes;
        ++count;
      }
    }
    return count;
  }

  std::size_t size() const { return size_; }
  // REQUIRES, for both: size() > 0.
  std::uint64_t first_id() const { return Reader(*this).Next().id; }
  std::uint64_t last_id() const { return last_id_; }

  std::uint32_t bytes = 0;
  std::uint32_t bytes_in_use = 0;
  std::uint32_t file = 0;  // the number of its value file, if it has one

 private:
  std::uint32_t size_ = 0;
  std::uint64_t last_id_ = 0;
  // For each row: twice its size, plus 1 if it is deleted; then the difference from the previous ID.
  std::string rows_;
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_STATE_STATE_BLOCK_H_
