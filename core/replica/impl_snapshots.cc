// Stores and installs the snapshots that a follower receives.
//
// The new index is built while the old one still serves reads. If both do not fit in memory, the old one is unloaded
// first, and reads wait. That requires a checkpoint of all applied entries, from which the data is loaded again if the
// snapshot is rejected.

#include <cstdint>
#include <optional>
#include <utility>

#include "core/assert.h"
#include "core/base/buggify.h"
#include "core/replica/impl.h"

namespace lockstep {

void Replica::Impl::ReceiveChunk(raft::SnapshotPart chunk) {
  incoming_.is_discarded = false;
  if (chunk.next != 0) {
    StoreChunk(std::move(chunk));
    return;
  }
  incoming_.last_chunk = std::move(chunk);
  incoming_.prefers_unloading = Buggify(BuggifyPoint::kUnloadData);
  if (!MustUnload() && MayInstall()) {
    Install();
  }
}

void Replica::Impl::StoreChunk(raft::SnapshotPart chunk) {
  ReceivedPart received = checkpoints_.Receive(std::move(chunk));
  received.reserve_bytes = config_.disk_reserve_bytes;
  received.is_unloaded = machine_.is_unloaded();
  effects_.state_writes.emplace_back(std::move(received));
  loads_.SetInstalling(checkpoints_.is_installing());
}

std::uint64_t Replica::Impl::BytesOfBothIndexes() const {
  // Nothing is known of a snapshot before a chunk is stored, and after a restart only the last one may be missing.
  if (incoming_.index_bytes == 0) {
    return node_.installing() ? 2 * footprint_.IndexBytes() : 0;
  }
  return footprint_.IndexBytes() + incoming_.index_bytes;
}

bool Replica::Impl::MustUnload() const {
  return incoming_.last_chunk && machine_.CanBeStored() &&
         (incoming_.prefers_unloading ||
          (memory_.has_limit() && BytesOfBothIndexes() > budget().data));
}

bool Replica::Impl::MayInstall() const {
  return incoming_.last_chunk && !footprint_.AwaitsLentMemory() &&
         (!MustUnload() || (!machine_.is_applying() && checkpoints_.stored() == applied()));
}

void Replica::Impl::Install() {
  if (MustUnload()) {
    incoming_.index_bytes = BytesOfBothIndexes();  // either may be loaded next
    ReleaseMachine();
    machine_.Unload();
    watches_.Installed(machine_);
  }
  StoreChunk(*std::exchange(incoming_.last_chunk, std::nullopt));
}

void Replica::Impl::SnapshotPartStored(CheckpointId id, PartOutcome outcome, Instant now) {
  checkpoints_.PartStored(id);
  loads_.SetInstalling(checkpoints_.is_installing());
  if (outcome.reloaded != nullptr) {
    CORE_ASSERT(outcome.reloaded->applied_index() == applied());
    ReplaceMachine(std::move(*outcome.reloaded));
  }
  if (!outcome.rejected.empty()) {
    node_.Advance(now);
    node_.PartRejected(outcome.rejected);
  } else if (outcome.installed == nullptr) {
    node_.PartStored(now);
  } else {
    ReplaceMachine(std::move(*outcome.installed));
    SnapshotInstalled(now);
  }
  if (!machine_.is_unloaded()) {
    incoming_.index_bytes = incoming_.is_discarded ? 0 : outcome.index_bytes;
  }
  ProcessAfterInput();
}

void Replica::Impl::ReleaseMachine() {
  applier_.Abandon();
  reads_.Preempt({kv::kUnlimited}, requests_);
}

void Replica::Impl::ReplaceMachine(kv::Machine machine) {
  ReleaseMachine();
  machine.SetCounts(machine_.store().counts());
  machine_ = std::move(machine);
  ConfigureMachine();
  watches_.Installed(machine_);
}

void Replica::Impl::SnapshotInstalled(Instant now) {
  digests_.SnapshotApplied();  // discards the hashes of the old data
  checkpoints_.Installed(applied());
  const kv::Summary summary = machine_.summary();
  node_.SnapshotInstalled({.position = {summary.applied_index, summary.applied_term},
                           .time = summary.time,
                           .membership = machine_.membership()},
                          now);
  requests_.SnapshotApplied(applied());
}

}  // namespace lockstep
