// Stores the rows of state.db in blocks. Values are compressed, and kept apart from the index, so that a start need not
// read them. A row without its value is called a head.
//
// LAYOUT of each side (a set of tables, _a or _b: one has the data, the other an incoming snapshot). Numbers within
// blobs are little-endian.
//   index_a         one row per block
//     id              INTEGER  primary key: the ID of the block's first row, with its highest bit flipped, since
//                              SQLite's integers are signed
//     rows            BLOB     by ID, ascending: the ID (8 bytes), the sizes of the head and of the value (4 each),
//                              the row's digest (8) if it has a value, and the head (core/kv/format/row_values.h).
//                              The highest bit of the value's size is set if the value has a frame of its own
//     values_checksum INTEGER  the lower 32 bits: of id and of the block's frames; 0 if it has none. The upper 32
//                              bits: the number of the value file that has the frames, or 0
//     checksum        INTEGER  of the three
//   values_a        one row per block that has values
//     id              INTEGER  primary key: the block's
//     content         BLOB     the block's Zstandard frames; or their offset and size (8 bytes each) in the value file
//                              (storage/state/value_file.h). First come the values with frames of their own, then one
//                              frame of all others, each in the order of their rows
//   gone_a          one row per block that has deleted rows
//     id              INTEGER  primary key: the block's
//     rows            BLOB     one bit for each row of the block, the lowest first: 1 if it is deleted
//     checksum        INTEGER  of both
// Format 7 has neither value files nor values with their own frames.

#ifndef LOCKSTEP_STORAGE_STATE_BLOCK_FORMAT_H_
#define LOCKSTEP_STORAGE_STATE_BLOCK_FORMAT_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/kv/format/row_values.h"
#include "storage/sqlite/sqlite.h"
#include "storage/state/state_tables.h"
#include "storage/state/value_file.h"

namespace lockstep::storage {

// Converts a block ID to its stored form, or back.
constexpr std::uint64_t StoredBlockId(std::uint64_t id) { return id ^ std::uint64_t{1} << 63; }

// Returns the size of a row in its block, before compression.
std::size_t BytesInBlock(const kv::RowView& head);
void AppendToIndex(const kv::SplitRow& row, std::string* index);
std::string EncodeExtent(const ValueExtent& extent);

// Returns the column values_checksum.
std::uint64_t ChecksumOfValues(std::uint64_t id, std::string_view frames, std::uint32_t file);
std::uint64_t ChecksumOfIndex(std::uint64_t id, std::string_view rows,
                              std::uint64_t values_checksum);
std::uint64_t ChecksumOfBitmap(std::uint64_t id, std::string_view bits);
// Decodes a block's deletion bitmap from the columns of gone_a, which are empty and 0 if that table has no row for the
// block. Returns nullopt if they are corrupt.
std::optional<std::vector<bool>> ParseDeletionBitmap(std::uint64_t id, std::string_view bits,
                                                     std::uint64_t checksum, std::size_t rows);

absl::Status CorruptBlock(const Connection& connection, Side side, std::string_view table,
                          std::uint64_t id, std::string_view what);

// Reads the blocks of one side in their order, and verifies all that it reads: DataLoss names the block.
class BlockCursor {
 public:
  BlockCursor() = default;  // to be assigned to before use
  // `connection` must outlive this. Without `readers`, the cursor keeps its last value file open.
  BlockCursor(const Connection& connection, Side side,
              std::shared_ptr<ValueFileReaders> readers = nullptr);

  // Positions the cursor before the block that contains the row, or before a neighbouring block if none does.
  void Seek(std::uint64_t row_id);
  // Reads the index of the next block; false after the last one.
  absl::StatusOr<bool> Next();
  // Loads the values of rows().
  absl::Status ReadValues();
  // Stops the iteration and releases its lock. The current block stays readable.
  void Stop() { select_.Reset(); }
  // Like Stop(), but also frees the buffers, which have the size of the largest block so far.
  void Release();

  std::uint64_t id() const { return id_; }
  // Returns the number of the block's value file, or 0.
  std::uint32_t file() const { return static_cast<std::uint32_t>(values_checksum_ >> 32); }
  // Returns the block's rows, including deleted ones. They are valid until Next() is called.
  const std::vector<kv::SplitRow>& rows() const { return rows_; }
  bool IsDeleted(std::size_t row) const { return deleted_[row]; }

  absl::Status Corrupt(std::string_view table, std::string_view what) const {
    return CorruptBlock(*connection_, side_, table, id_, what);
  }

 private:
  bool ParseIndex();
  absl::Status ReadFrames();
  bool ParseFrames();

  const Connection* connection_ = nullptr;
  Side side_ = Side::kA;
  std::shared_ptr<ValueFileReaders> readers_;
  Statement select_;
  Statement select_values_;
  std::uint64_t id_ = 0;
  std::uint64_t values_checksum_ = 0;
  std::uint64_t value_bytes_ = 0;
  std::string index_;
  std::string frames_;
  std::string values_;  // those that share a frame
  std::vector<bool> has_own_frame_;
  std::vector<kv::SplitRow> rows_;
  std::vector<bool> deleted_;
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_STATE_BLOCK_FORMAT_H_
