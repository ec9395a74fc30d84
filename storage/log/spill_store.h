// Stores the entries that a leader spills for its followers (raft::SpillJob), in the encoding of log_batch.h.
//
// The files lose their name as soon as they are created, and are never synced. So they end with the process, and
// are no part of the stored format. Their index and their checksums are in memory.

#ifndef LOCKSTEP_STORAGE_LOG_SPILL_STORE_H_
#define LOCKSTEP_STORAGE_LOG_SPILL_STORE_H_

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/raft/message.h"
#include "storage/file/raw_file.h"

namespace lockstep::storage {

// Follows the path of state.db. A crash may leave a file of this name.
inline constexpr char kSpillSuffix[] = "-spill";

// Not thread-safe. Lack of space and corruption only lose a chunk: its follower then gets a snapshot.
class SpillStore {
 public:
  // A file is closed once all of its chunks are dropped, so a new one begins after `file_bytes_min` or more.
  SpillStore(const std::string& state_path, std::string vfs, std::uint64_t file_bytes_min)
      : path_(state_path + kSpillSuffix), vfs_(std::move(vfs)), file_bytes_min_(file_bytes_min) {}

  // Only a SpillRead has a meaningful result.
  absl::StatusOr<raft::SpilledChunk> Do(const raft::SpillJob& job);

 private:
  struct Extent {
    std::shared_ptr<RawFile> file;
    std::uint64_t offset = 0;
    std::uint64_t bytes = 0;
    std::uint64_t checksum = 0;
  };

  absl::Status Write(const raft::SpillWrite& write);
  absl::StatusOr<raft::SpilledChunk> Read(std::uint64_t chunk) const;

  const std::string path_;
  const std::string vfs_;
  const std::uint64_t file_bytes_min_;
  std::map<std::uint64_t, Extent> extents_;  // by chunk
  std::uint64_t bytes_ = 0;                  // of all extents
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_LOG_SPILL_STORE_H_
