// What a driver needs of a node's two files. An error of any of these is final for the running
// node: what the files hold is no longer known, and a later success would prove nothing.

#ifndef LOCKSTEP_STORAGE_DISK_H_
#define LOCKSTEP_STORAGE_DISK_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/disk_space.h"
#include "core/kv/rows.h"
#include "core/raft/message.h"
#include "core/stored_state.h"

namespace lockstep::storage {

// The result of one step of defragmentation. After kDone or kNoSpace, the next step begins another one.
enum class DefragmentResult : std::uint8_t { kInProgress, kDone, kNoSpace };

// Save() is called by one thread, LoadValues() by one for each loader, and the others, but for Space(), by a further one,
// at the same time.
class Disk {
 public:
  virtual ~Disk() = default;

  // Makes all writes durable, in their order, in one transaction.
  virtual absl::Status Save(const std::vector<raft::Write>& writes) = 0;

  // Adds `delta` to state.db in one transaction and makes it durable.
  virtual absl::Status Store(const kv::Delta& delta) = 0;

  // Keeps a part of a snapshot in state.db, and makes the snapshot its data with the last one; in
  // one transaction, durably. Rejects a snapshot that does not fit beside the disk's reserve.
  virtual absl::StatusOr<PartOutcome> StorePart(const raft::SnapshotPart& part,
                                                std::uint64_t reserve_bytes) = 0;
  // Loads the data of state.db again.
  virtual absl::StatusOr<std::unique_ptr<kv::Machine>> ReloadMachine() = 0;
  // Removes what is kept.
  virtual absl::Status ForgetParts() = 0;

  // Reads a part of a snapshot for a follower; its view stays until CloseView() or another one.
  virtual absl::StatusOr<raft::SnapshotPart> ReadPart(const raft::PartWanted& wanted) = 0;
  virtual absl::Status CloseView() = 0;

  // See SpillStore::Do().
  virtual absl::StatusOr<raft::SpilledChunk> Spill(const raft::SpillJob& job) = 0;

  // The values of these rows, which ascend; empty for a row that is not there.
  virtual absl::StatusOr<std::vector<Bytes>> LoadValues(std::span<const std::uint64_t> rows,
                                                        std::size_t loader) = 0;

  virtual absl::StatusOr<MaintenanceResult> Maintain(const Maintenance& maintenance) = 0;
  // See StateStore::Defragment().
  virtual absl::StatusOr<DefragmentResult> Defragment() = 0;

  // What room there is. Any thread; takes microseconds.
  virtual DiskSpace Space() const = 0;
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_DISK_H_
