// Implements Disk on a node's files: the Raft log in log.db-entries, and the data in state.db. A derived class measures
// the free space, because the disk may be real or simulated.

#ifndef LOCKSTEP_STORAGE_STORE_DISK_H_
#define LOCKSTEP_STORAGE_STORE_DISK_H_

#include <atomic>
#include <cstdint>
#include <vector>

#include "storage/disk.h"
#include "storage/log/spill_store.h"
#include "storage/node_store.h"

namespace lockstep::storage {

class StoreDisk : public Disk {
 public:
  // `store` must outlive this. A checkpoint with `value_file_bytes_min` of values writes them to a file of their own.
  explicit StoreDisk(NodeStore* store, std::uint64_t value_file_bytes_min = kValueFileBytesMin)
      : store_(*store),
        spill_(store->state().path(), store->state().vfs(), 16 * value_file_bytes_min) {
    store_.state().UseValueFiles(value_file_bytes_min);
  }

  absl::Status Save(const std::vector<raft::Write>& writes) final;
  absl::Status Store(const kv::Delta& delta) final;
  absl::StatusOr<PartOutcome> StorePart(const raft::SnapshotPart& part,
                                        std::uint64_t reserve_bytes) final;
  absl::StatusOr<std::unique_ptr<kv::Machine>> ReloadMachine() override;
  absl::Status ForgetParts() final;  // deletes the chunks received so far
  absl::StatusOr<raft::SnapshotPart> ReadPart(const raft::PartWanted& wanted) final;
  absl::Status CloseView() final;  // ends the read transaction of ReadPart()
  absl::StatusOr<raft::SpilledChunk> Spill(const raft::SpillJob& job) final {
    return spill_.Do(job);
  }
  // `rows` are IDs of versions of keys. `loader` is the index of the calling thread among those that load values.
  absl::StatusOr<std::vector<Bytes>> LoadValues(std::span<const std::uint64_t> rows,
                                                std::size_t loader) final;
  absl::StatusOr<MaintenanceResult> Maintain(const Maintenance& maintenance) final;
  absl::StatusOr<DefragmentResult> Defragment() final;

 protected:
  // Adjusts the file system's free space for the reusable pages and the pending growth of state.db. Thread-safe.
  DiskSpace WithState(DiskSpace space) const;

  // Measures state.db, as every write does. The constructor of the derived class must call this.
  void MeasureStateFile();

 private:
  // Returns `status` if it is an error, and otherwise measures state.db.
  absl::Status MeasureStateFile(absl::Status status);
  // Returns the state store, after passing it the current free space.
  StateStore& StateToWrite();

  NodeStore& store_;
  SpillStore spill_;
  std::atomic<std::uint64_t> reusable_bytes_ = 0;  // these four are for WithState()
  std::atomic<std::uint64_t> pending_bytes_ = 0;
  std::atomic<std::uint64_t> value_file_bytes_ = 0;
  std::atomic<std::uint64_t> dead_bytes_ = 0;
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_STORE_DISK_H_
