// A node's two SQLite files as a driver uses them. What room there is around them is the driver's
// to know: the simulator's disks are not the system's.

#ifndef LOCKSTEP_STORAGE_STORE_DISK_H_
#define LOCKSTEP_STORAGE_STORE_DISK_H_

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
  // So much is free within state.db now. On the thread that has changed it; Space() may run on
  // another one.
  virtual void SetStateFreeBytes(std::uint64_t bytes) = 0;

  // Calls SetStateFreeBytes(), as every change of state.db does; for the constructor of who has it.
  void LookIntoState();

 private:
  // The same if `status` is success; returns it, or why it is not known what is free.
  absl::Status LookIntoState(absl::Status status);

  NodeStore& store_;
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_STORE_DISK_H_
