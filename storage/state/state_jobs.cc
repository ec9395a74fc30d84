#include "storage/state/state_jobs.h"

#include <utility>

#include "core/base/status_macros.h"
#include "core/kv/machine/machine.h"
#include "storage/state/merged_delta.h"

namespace lockstep::storage {
namespace {

absl::StatusOr<StateResult> ErrorOr(const absl::Status& error, StateResult done) {
  if (!error.ok()) {
    return error;
  }
  return done;
}

absl::StatusOr<StateResult> Do(Checkpoint& checkpoint, Disk& disk) {
  return ErrorOr(disk.Store(Join(std::move(checkpoint.deltas))), checkpoint.id);
}

absl::StatusOr<StateResult> Do(const ReceivedPart& received, Disk& disk) {
  LOCKSTEP_ASSIGN_OR_RETURN(PartOutcome outcome,
                            disk.StorePart(received.part, received.reserve_bytes));
  if (received.is_unloaded && outcome.installed == nullptr) {
    LOCKSTEP_ASSIGN_OR_RETURN(outcome.reloaded, disk.ReloadMachine());
  }
  return PartStored{received.id, std::move(outcome)};
}

absl::StatusOr<StateResult> Do(const DiscardParts&, Disk& disk) {
  return ErrorOr(disk.ForgetParts(), {});
}

absl::StatusOr<StateResult> Do(StateWrite& write, Disk& disk) {
  return std::visit([&disk](auto& one) { return Do(one, disk); }, write);
}

absl::StatusOr<StateResult> Do(const CloseView&, Disk& disk) {
  return ErrorOr(disk.CloseView(), {});
}

absl::StatusOr<StateResult> Do(const raft::PartWanted& wanted, Disk& disk) {
  LOCKSTEP_ASSIGN_OR_RETURN(raft::SnapshotPart part, disk.ReadPart(wanted));
  return PartRead{wanted, std::move(part)};
}

absl::StatusOr<StateResult> Do(const Maintenance& maintenance, Disk& disk) {
  LOCKSTEP_ASSIGN_OR_RETURN(const MaintenanceResult result, disk.Maintain(maintenance));
  return StateResult(result);
}

absl::StatusOr<StateResult> Do(const DefragmentStep&, Disk& disk) {
  LOCKSTEP_ASSIGN_OR_RETURN(const DefragmentResult result, disk.Defragment());
  return StateResult(result);
}

absl::StatusOr<StateResult> Do(raft::SpillJob& job, Disk& disk) {
  LOCKSTEP_ASSIGN_OR_RETURN(raft::SpilledChunk chunk, disk.Spill(job));
  if (auto* const write = std::get_if<raft::SpillWrite>(&job)) {
    write->entries.clear();  // the caller may keep the job during the next checkpoint
  }
  return std::holds_alternative<raft::SpillRead>(job) ? StateResult(std::move(chunk)) : Spilled();
}

}  // namespace

std::vector<StateJob> TakeStateJobs(Effects& effects) {
  std::vector<StateJob> jobs;
  for (raft::SpillJob& job :
       std::exchange(effects.spill_jobs, {})) {  // first, since they free memory
    jobs.emplace_back(std::move(job));
  }
  for (StateWrite& write : std::exchange(effects.state_writes, {})) {
    jobs.emplace_back(std::move(write));
  }
  if (std::exchange(effects.view_unused, false)) {
    jobs.emplace_back(CloseView{});
  }
  for (const raft::PartWanted& wanted : std::exchange(effects.parts_wanted, {})) {
    jobs.emplace_back(wanted);
  }
  if (const std::optional<Maintenance> maintenance = std::exchange(effects.maintenance, {})) {
    jobs.emplace_back(*maintenance);
  }
  return jobs;
}

absl::StatusOr<StateResult> Do(StateJob& job, Disk& disk) {
  return std::visit([&disk](auto& one) { return Do(one, disk); }, job);
}

absl::StatusOr<ValuesLoaded> Load(ValuesWanted wanted, Disk& disk, std::size_t loader) {
  LOCKSTEP_ASSIGN_OR_RETURN(std::vector<Bytes> values, disk.LoadValues(wanted.rows, loader));
  return ValuesLoaded{std::move(wanted), std::move(values)};
}

absl::Status LostValueError() {
  return absl::DataLossError("state.db: the value of a key is missing");
}

void Report(StateResult result, Replica& replica, Instant now) {
  if (const auto* checkpoint = std::get_if<CheckpointId>(&result)) {
    replica.CheckpointStored(*checkpoint, now);
  } else if (auto* stored = std::get_if<PartStored>(&result)) {
    replica.SnapshotPartStored(stored->id, std::move(stored->outcome), now);
  } else if (auto* read = std::get_if<PartRead>(&result)) {
    replica.SnapshotPartRead(read->wanted.peer, read->wanted.view, std::move(read->part), now);
  } else if (auto* chunk = std::get_if<raft::SpilledChunk>(&result)) {
    replica.SpillLoaded(std::move(*chunk), now);
  } else if (const auto* step = std::get_if<MaintenanceResult>(&result)) {
    replica.Maintained(*step, now);
  }
}

}  // namespace lockstep::storage
