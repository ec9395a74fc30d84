#include "storage/store_disk.h"

#include <utility>

#include "core/kv/machine.h"

namespace lockstep::storage {

void StoreDisk::LookIntoState() {
  // An error is met again by the first checkpoint, and tells then.
  static_cast<void>(LookIntoState(absl::OkStatus()));
}

absl::Status StoreDisk::Save(const std::vector<raft::Write>& writes) {
  return store_.log().Save(writes);
}

absl::Status StoreDisk::Store(const kv::Delta& delta) {
  return LookIntoState(store_.state().Apply(delta));
}

absl::Status StoreDisk::LookIntoState(absl::Status status) {
  if (status.ok()) {
    const absl::StatusOr<std::uint64_t> free = store_.state().FreeBytes();
    status = free.status();
    SetStateFreeBytes(free.value_or(0));
  }
  return status;
}

absl::StatusOr<PartOutcome> StoreDisk::StorePart(const raft::SnapshotPart& part) {
  absl::StatusOr<PartOutcome> outcome = store_.state().StorePart(part);
  if (absl::Status status = LookIntoState(outcome.status()); !status.ok()) {
    return status;
  }
  return outcome;
}

absl::Status StoreDisk::ForgetParts() { return LookIntoState(store_.state().ForgetParts()); }

absl::StatusOr<raft::SnapshotPart> StoreDisk::ReadPart(const raft::PartWanted& wanted) {
  return store_.state().ReadPart(wanted);
}

absl::StatusOr<std::vector<Bytes>> StoreDisk::LoadValues(std::span<const std::uint64_t> rows,
                                                         std::size_t loader) {
  return store_.state().LoadValues(rows, loader);
}

absl::Status StoreDisk::Maintain(const Maintenance& maintenance) {
  return LookIntoState(store_.state().Maintain(maintenance));
}

absl::Status StoreDisk::CloseView() { return store_.state().CloseView(); }

}  // namespace lockstep::storage
