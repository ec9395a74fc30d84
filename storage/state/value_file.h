// A value file holds the values of one large batch of entries. It is a SQLite database beside state.db, written once and
// without a journal, so each byte is written once; in state.db it would pass through the write-ahead log. The index in
// state.db has the position and the checksum of each block of values (storage/state/block_format.h).
//
// LAYOUT  state.db-values_NUMBER, with application_id "LKvf"
//   user_version    the size of the file's blocks before compression, in units of 64 bytes
//   chunks          the blocks, concatenated and cut so that each row fills one page
//     id              INTEGER  primary key: the offset of the chunk's last byte
//     content         BLOB

#ifndef LOCKSTEP_STORAGE_STATE_VALUE_FILE_H_
#define LOCKSTEP_STORAGE_STATE_VALUE_FILE_H_

#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "storage/file/raw_file.h"
#include "storage/sqlite/sqlite.h"

namespace lockstep::storage {

// Numbers start at 1. `state_path` is that of state.db.
std::string ValueFilePath(const std::string& state_path, std::uint32_t number);
// Returns the number in a file name without a directory, or nullopt if it is not that of a value file.
std::optional<std::uint32_t> ValueFileNumber(std::string_view name);

struct ValueFileSize {
  std::uint64_t file_bytes = 0;
  std::uint64_t block_bytes = 0;  // before compression; rounded down, and not verified
};
// Reads the header of a value file of the database `state`. Returns DataLoss if the file is missing or truncated.
absl::StatusOr<ValueFileSize> MeasureValueFile(const Connection& state, std::uint32_t number);

// The position of a block's values.
struct ValueExtent {
  std::uint32_t file = 0;
  std::uint64_t offset = 0;
  std::uint64_t size = 0;
};

// Not thread-safe. After an error, or without Finish(), the file's contents are undefined.
class ValueFileWriter {
 public:
  // Creates or replaces a value file of the database `state`.
  static absl::StatusOr<std::unique_ptr<ValueFileWriter>> Create(const Connection& state,
                                                                 std::uint32_t number);

  absl::StatusOr<ValueExtent> Append(std::string_view bytes);
  // Makes the file and its name durable, and returns its size. No call may follow.
  absl::StatusOr<ValueFileSize> Finish(std::uint64_t block_bytes);

 private:
  ValueFileWriter(std::uint32_t number, RawFile file, std::unique_ptr<Connection> connection,
                  std::size_t chunk_bytes);
  absl::Status Insert(std::string_view chunk);

  const std::uint32_t number_;
  const RawFile file_;  // opened before SQLite writes, so that its Sync() reports all write errors
  const std::unique_ptr<Connection> connection_;
  Statement insert_;
  const std::size_t chunk_bytes_;
  std::uint64_t inserted_bytes_ = 0;
  std::string pending_;  // less than a chunk
};

// Reads value files, and keeps the most recently used ones open. Thread-safe.
class ValueFileReaders {
 public:
  explicit ValueFileReaders(std::size_t open_max) : open_max_(open_max) {}

  // Replaces `bytes` with the extent's contents, which the caller must verify. Returns DataLoss if the file is missing
  // or malformed.
  absl::Status Read(const Connection& state, const ValueExtent& extent, std::string* bytes);
  // Closes a file, so that deleting it frees its space. REQUIRES: it is not being read.
  void Close(std::uint32_t number);

 private:
  struct Reader {
    std::uint32_t number = 0;
    std::unique_ptr<Connection> connection;
    Statement select;
  };

  absl::Status TryRead(const Connection& state, const ValueExtent& extent, std::string* bytes);

  const std::size_t open_max_;
  std::mutex mutex_;
  std::list<Reader> idle_;  // guarded by mutex_; the most recently used one is first
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_STATE_VALUE_FILE_H_
