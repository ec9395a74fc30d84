// The startup of a SimNode. It goes through server::StartMember(), as lockstepd does.

#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "server/node/datadir/join_record.h"
#include "server/node/datadir/member_file.h"
#include "server/node/datadir/node_files.h"
#include "server/node/membership/start.h"
#include "sim/base/process.h"
#include "sim/base/violation.h"
#include "sim/machine/node.h"
#include "sim/machine/node_services.h"
#include "sim/machine/server_settings.h"
#include "storage/log/spill_store.h"

namespace lockstep::sim {

void SimNode::Start() {
  machine_.StartProcess();
  if (BeganWithPreviousRelease() && restart_count() == 1 && has_started_) {
    DowngradeFiles();
  }
  const std::uint64_t cut = std::exchange(cut_in_start_, 0);
  if (cut > 0) {
    disk().CutPowerAt(cut);
  }
  if (fault_in_start_.has_value()) {
    disk().Arm(*std::exchange(fault_in_start_, std::nullopt));
  }
  machine_.process().Start([this, cut] { Launch(cut > 0); });
}

void SimNode::StartUntilOpen(StartProgress* progress) {
  progress_ = progress;
  Start();
}

void SimNode::Launch(bool cut) {
  server::Settings server = machine_.flags;
  reported_failure_.reset();
  const auto result = server::StartMember(machine_.launcher(), &server);
  const auto* failure = std::get_if<server::StartFailure>(&result);
  // A task that is killed while it joins another one runs on, with a disk that fails.
  if (failure == nullptr || exits_voluntarily_ || !machine_.process().alive()) {
    return;
  }
  if (is_deployed_ || (!disk().crashed() && !disk_is_gone_ && NeedsOperator(server, *failure))) {
    return Exit(failure->text, failure->code);
  }
  const bool is_expelled = failure->code == server::ExitCode::kExpelled;
  if (is_expelled && !is_repairing_ && !disk().crashed()) {
    return Expelled(failure->text);
  }
  if ((is_expelled || failure->code == server::ExitCode::kNotJoined) && !disk().crashed()) {
    return StopNotJoined(*failure);
  }
  const absl::Status status = StatusOf(*failure);
  if (!disk().crashed()) {
    // A refused repair quotes the failure that led to it.
    if (!reported_failure_.has_value() || !failure->text.starts_with(*reported_failure_)) {
      Notify(&NodeListener::StorageFailed, status, "starting");
    }
    StopBecause(status);
  }
  CountFailedStart(status, cut);
}

// Whether the node waits for its SRV records, or for the confirmation of its move. Catching up requires that this ends.
bool SimNode::NeedsOperator(const server::Settings& server,
                            const server::StartFailure& failure) const {
  return (settings_.etcd_srv != 0 && failure.text.starts_with("--discovery-srv: ")) ||
         (IsMoveUnconfirmed(server) && absl::StrContains(failure.text, "auto-move is off"));
}

absl::Status SimNode::StatusOf(const server::StartFailure& failure) const {
  if (failure.is_corrupt) {
    return absl::DataLossError(failure.text);
  }
  return disk().has_failed() && disk().last_error() == IoResult::kFull
             ? absl::ResourceExhaustedError(failure.text)
             : absl::FailedPreconditionError(failure.text);
}

void SimNode::StopNotJoined(const server::StartFailure& failure) {
  Exit(failure.text);
  Notify(&NodeListener::NotJoined);
  world_.probes.Count(Probe::kJoinRefused);
  if (disk().has_failed()) {
    return;
  }
  if (is_repairing_ || machine_.flags.bootstraps()) {
    GiveUp();
  }
  // Otherwise the operator restarts the machine without a member to replace.
  machine_.flags.join_replaces = {};
}

void SimNode::BeforeFirstCall() {
  const std::string path = flags().data_dir + "/" + server::kJoinRecordName;
  const std::optional<server::JoinRecord> record =
      disk().Exists(path) ? server::ParseJoinRecord(disk().Content(path)) : std::nullopt;
  if (record.has_value() && !record->files_made && record->repairs != NodeId() && !is_repairing_) {
    ++directories_lost_;
    BeginRepair(record->corruption);
  }
}

void SimNode::LoseVolume() {
  Crash();
  EmptyDisk();
  world_.probes.Count(Probe::kVolumeLost);
  machine_.flags = AutoJoinSettings(settings_, number(), machine_.addresses);
  BeginRepair("its volume is lost");
}

void SimNode::BeginRepair(std::string reason) {
  is_repairing_ = true;
  refusals_ = 0;
  last_exit_.text = std::move(reason);
  Notify(&NodeListener::GivenUp);
}

// Adopts the node ID that the process has found.
std::optional<server::StartFailure> SimNode::Identify(const server::Settings& server) {
  if (disk_is_gone_) {
    return std::nullopt;  // the start must fail
  }
  // Until a leader accepts the repair, the old files are in place and name the old ID.
  const bool has_old_id = is_repairing_ ? server.node_id <= id_ : server.node_id < id_;
  if (has_old_id && !is_deployed_ &&
      (disk().may_have_forgotten() ||
       (is_repairing_ && disk().MayBeCorrupt(server::kJoinRecordName)))) {
    Retire(std::string(server::kJoinRecordName) + ": the record of its repair is lost");
    return last_exit_;
  }
  Notify(&NodeListener::Identified, server);
  if (std::exchange(id_, server.node_id) != server.node_id) {
    has_diverged_ = has_altered_data_ = false;
    removal_exits_ = 0;
    Notify(&NodeListener::DiskEmptied);
  }
  if (std::exchange(is_repairing_, false)) {
    world_.probes.Count(Probe::kNodeRepaired);
  }
  return std::nullopt;
}

storage::Data SimNode::DataToLoad() const {
  if (progress_ != nullptr) {
    return storage::Data::kIndexIfLarge;
  }
  if (has_altered_data_ || alter_in_start_ || (loads_rows_first_ && !has_started_)) {
    return storage::Data::kRows;
  }
  return settings_.starts_from_index != 0 ? storage::Data::kIndex : storage::Data::kMachine;
}

std::optional<server::StartFailure> SimNode::StartNode(const server::Settings& server) {
  if (std::optional<server::StartFailure> failure = Identify(server)) {
    return failure;
  }
  auto opened =
      server::OpenNodeFiles(machine_.launcher().host(), server, &machine_.launcher().log(),
                            static_cast<std::uint64_t>(settings_.page_bytes), DataToLoad());
  if (progress_ != nullptr) {
    progress_->reached_databases = true;
  }
  if (const auto* failure = std::get_if<server::StartFailure>(&opened)) {
    if (!disk().crashed() && !has_diverged_ && !is_deployed_) {
      Notify(&NodeListener::StorageFailed, StatusOf(*failure), "opening the node's files");
    }
    return Failed(*failure);
  }
  if (progress_ != nullptr) {
    progress_->opened.emplace(OpenedNode{server, std::get<server::OpenedFiles>(std::move(opened))});
    Exit("", server::ExitCode::kOk);
    return std::nullopt;
  }
  has_started_ = true;
  machine_.flags.expects_data |= !is_deployed_;
  if (BeganWithPreviousRelease() && restart_count() == 1) {
    world_.probes.Count(Probe::kUpgraded);
  }
  auto& [wal_lock, store, stored] = std::get<server::OpenedFiles>(opened);
  config_ = server.replica();
  config_.raft.incarnation = store.incarnation();
  if (settings_.own_limits != 0) {
    DrawLimits(settings_, limits_random_.Child(restart_count()), &config_);
  }
  SetAltered(has_altered_data_ && !kv::Machine::FromImage(stored.image).has_value());
  Notify(&NodeListener::Loaded, stored);
  if (std::exchange(alter_in_start_, false)) {
    AlterMemory(&stored.image);
  }
  std::string error;
  std::optional<Replica> replica = Replica::Start(
      config_, std::move(stored), election_random_.Child(restart_count()), LocalTime(), &error);
  if (!replica.has_value() &&
      (disk().may_have_forgotten() || disk().may_have_lost_transactions() || has_altered_data_)) {
    // Each file or row may be valid although one of them is outdated. Or a checkpoint has stored the digest of altered
    // memory.
    return Failed({server::ExitCode::kDataFolder, error, true});
  }
  if (!replica.has_value()) {
    throw Violation("storage-errors",
                    "node " + std::to_string(id_.value) +
                        " should start on its own files, but failed: " + error,
                    {{.kind = Evidence::Kind::kStarted, .node = id_}});
  }
  refusals_ = 0;
  world_.causes.Record(Cause::kFault, now());
  if (settings_.spill_rots != 0 && now() < SimTime() + Microseconds(settings_.fault_phase_us)) {
    disk().Arm({.kinds = {OperationKind::kRead},
                .for_ever = true,
                .wrong_bit = restart_count(),
                .file = storage::kSpillSuffix});
  }
  server::Settings running = server;
  running.core = config_;
  machine_.Serve(running, *std::move(replica), std::move(store),
                 DrawServiceLimits(settings_, limits_random_.Child(restart_count()).Child(100)),
                 keeps_member_file());
  driver_ = &machine_.services().driver();
  // Clients know only the addresses of the real cluster, so a standalone node does not listen.
  if (!ran_standalone()) {
    machine_.services().Listen();
  }
  if (settings_.node_tasks != 0) {
    // As in lockstepd. The other nodes' oracles expect every request to reach the replica at once.
    driver_->SetListed(!is_deployed_);
    machine_.services().StartTasks();
  }
  Notify(&NodeListener::Started);
  Notify(NodeListener::kBeforeInput, &NodeListener::BeforeInput, LocalTime());
  driver_->Run();
  driver_->PollDiskSpaceIfLow();
  return std::nullopt;
}

server::StartFailure SimNode::Failed(const server::StartFailure& failure) {
  reported_failure_ = failure.text;
  if (failure.is_corrupt) {
    Notify(&NodeListener::FoundCorruption);
  }
  return failure;
}

void SimNode::Join(server::Settings flags) {
  world_.probes.Count(Probe::kMachineJoined);
  machine_.flags = std::move(flags);
  joined_ = true;
  Start();
}

void SimNode::Deploy(server::Settings flags) {
  machine_.addresses = {flags.peer_address(), flags.client_address()};
  machine_.flags = std::move(flags);
  last_exit_ = {.code = server::ExitCode::kOk};
  joined_ = true;
  is_kept_down_ = false;
}

void SimNode::MovePeerPort() {
  ++machine_.addresses.peer.port;
  SetPeerAddress(machine_.addresses.peer, &machine_.flags);
  Exit("its peer port moves to " + machine_.addresses.peer.ToString());
}

std::optional<server::MemberFile> SimNode::StoredMemberFile() const {
  return disk().Exists(server::kMemberFileName) && !disk().MayBeCorrupt(server::kMemberFileName)
             ? server::ParseMemberFile(disk().Content(server::kMemberFileName))
             : std::nullopt;
}

// A start counts towards giving up only if no transient disk fault explains its failure.
void SimNode::CountFailedStart(const absl::Status& status, bool cut) {
  Notify(&NodeListener::StartFailed, status, cut);
  if (!disk().crashed() && !disk().has_failed() && ++refusals_ >= kRefusalsMax) {
    Notify(&NodeListener::GivenUp);
  }
}

}  // namespace lockstep::sim
