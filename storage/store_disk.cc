#include "storage/store_disk.h"

#include <algorithm>
#include <utility>

#include "core/kv/machine/machine.h"
#include "storage/sqlite/free_space.h"
#include "storage/status.h"

namespace lockstep::storage {

void StoreDisk::MeasureStateFile() {
  // An error will recur at the first checkpoint, which reports it.
  static_cast<void>(MeasureStateFile(absl::OkStatus()));
}

absl::Status StoreDisk::Save(const std::vector<raft::Write>& writes) {
  return store_.log().Save(writes);
}

absl::Status StoreDisk::Store(const kv::Delta& delta) {
  return MeasureStateFile(StateToWrite().Apply(delta));
}

absl::Status StoreDisk::MeasureStateFile(absl::Status status) {
  LOCKSTEP_RETURN_IF_ERROR(std::move(status));
  LOCKSTEP_ASSIGN_OR_RETURN(const StateSpace space, store_.state().Space());
  reusable_bytes_ = space.reusable_bytes;
  pending_bytes_ = space.pending_bytes;
  value_file_bytes_ = space.value_file_bytes;
  dead_bytes_ = space.dead_bytes;
  return absl::OkStatus();
}

DiskSpace StoreDisk::WithState(DiskSpace space) const {
  space.free_bytes -= std::min(space.free_bytes, pending_bytes_.load());
  space.state_free_bytes =
      std::min(reusable_bytes_.load(), kReusableBytesPerDiskByte * space.free_bytes);
  space.value_file_bytes = value_file_bytes_;
  space.dead_bytes = dead_bytes_;
  return space;
}

StateStore& StoreDisk::StateToWrite() {
  store_.state().SetDiskFreeBytes(Space().free_bytes);
  return store_.state();
}

absl::StatusOr<PartOutcome> StoreDisk::StorePart(const raft::SnapshotPart& part,
                                                 std::uint64_t reserve_bytes) {
  absl::StatusOr<PartOutcome> outcome = StateToWrite().StorePart(part, reserve_bytes);
  LOCKSTEP_RETURN_IF_ERROR(MeasureStateFile(outcome.status()));
  return outcome;
}

absl::StatusOr<std::unique_ptr<kv::Machine>> StoreDisk::ReloadMachine() {
  return store_.state().ReloadMachine();
}

absl::Status StoreDisk::ForgetParts() { return MeasureStateFile(StateToWrite().ForgetParts()); }

absl::StatusOr<raft::SnapshotPart> StoreDisk::ReadPart(const raft::PartWanted& wanted) {
  return store_.state().ReadPart(wanted);
}

absl::StatusOr<std::vector<Bytes>> StoreDisk::LoadValues(std::span<const std::uint64_t> rows,
                                                         std::size_t loader) {
  return store_.state().LoadValues(rows, loader);
}

absl::StatusOr<MaintenanceResult> StoreDisk::Maintain(const Maintenance& maintenance) {
  absl::StatusOr<MaintenanceResult> result = StateToWrite().Maintain(maintenance);
  LOCKSTEP_RETURN_IF_ERROR(MeasureStateFile(result.status()));
  return result;
}

absl::StatusOr<DefragmentResult> StoreDisk::Defragment() {
  absl::StatusOr<DefragmentResult> result = StateToWrite().Defragment();
  LOCKSTEP_RETURN_IF_ERROR(MeasureStateFile(result.status()));
  return result;
}

absl::Status StoreDisk::CloseView() { return store_.state().CloseView(); }

}  // namespace lockstep::storage
