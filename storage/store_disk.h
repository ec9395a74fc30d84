// A node's two SQLite files as a driver uses them. What room there is around them is the driver's
// to know: the simulator's disks are not the system's.

#ifndef LOCKSTEP_STORAGE_STORE_DISK_H_
#define LOCKSTEP_STORAGE_STORE_DISK_H_

#include <atomic>
#include <cstdint>
#include <vector>

#include "storage/disk.h"
#include "storage/node_store.h"

namespace lockstep::storage {

class StoreDisk : public Disk {
 public:
  // `store` must outlive this.
  explicit StoreDisk(NodeStore* store) : store_(*store) {}

  absl::Status Save(const std::vector<raft::Write>& writes) final;
  absl::Status Store(const kv::Delta& delta) final;
  absl::StatusOr<PartOutcome> StorePart(const raft::SnapshotPart& part) final;
  absl::Status ForgetParts() final;
  absl::StatusOr<raft::SnapshotPart> ReadPart(const raft::PartWanted& wanted) final;
  absl::Status CloseView() final;
  absl::StatusOr<std::vector<Bytes>> LoadValues(std::span<const std::uint64_t> rows,
                                                std::size_t loader) final;
  absl::Status Maintain(const Maintenance& maintenance) final;

 protected:
  // Completes a measurement of the file system with what state.db can reuse and has yet to take. Any thread.
  DiskSpace WithState(DiskSpace space) const;

  // Measures state.db, as every change of it does; for the constructor of the derived class.
  void MeasureStateFile();

 private:
  // The same if `status` is success; returns it, or why it is not known what is free.
  absl::Status MeasureStateFile(absl::Status status);
  // The store, which knows the file system's free space.
  StateStore& StateToWrite();

  NodeStore& store_;
  std::atomic<std::uint64_t> reusable_bytes_ = 0;  // StateSpace
  std::atomic<std::uint64_t> pending_bytes_ = 0;
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_STORE_DISK_H_
