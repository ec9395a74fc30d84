// How a simulated process starts: through server::StartMember(), as lockstepd does.

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "absl/status/status.h"
#include "core/kv/machine.h"
#include "core/raft/node.h"
#include "server/node/datadir/join_record.h"
#include "server/node/datadir/member_file.h"
#include "server/node/datadir/node_files.h"
#include "server/node/membership/start.h"
#include "sim/base/process.h"
#include "sim/base/violation.h"
#include "sim/machine/launcher.h"
#include "sim/machine/node.h"
#include "sim/machine/node_services.h"
#include "sim/machine/server_settings.h"

namespace lockstep::sim {

void SimNode::Start() {
  if (!disk_.alive()) {
    disk_.StartProcess();
  }
  StartProcess();
  if ((BeganWithFirstRelease() || BeganWithRelease02()) && life_ == 1 && has_started_) {
    WriteAsEarlierRelease();
  }
  const std::uint64_t cut = std::exchange(cut_in_start_, 0);
  if (cut > 0) {
    disk_.CutPowerAt(cut);
  }
  if (fault_in_start_.has_value()) {
    disk_.Arm(*std::exchange(fault_in_start_, std::nullopt));
  }
  launcher_ = std::make_unique<SimLauncher>(SimLauncher::Machine{
      .id = id_,
      .peer_address = addresses_.peer.ToString(),
      .process = *process_,
      .files = file_system_,
      .calls = world_.calls,
      .probes = world_.probes,
      .joins_in_doubt = joins_in_doubt_,
      .before_calls = [this] { AwaitSpareId(); },
      .start_node = [this](const server::Settings& server) { return StartNode(server); }});
  process_->Start([this, cut] { Launch(cut > 0); });
}

void SimNode::Launch(bool cut) {
  server::Settings server = flags_;
  server.expects_data = has_started_ && !(repairs_ && disk_is_gone_);
  server.repair = server.repair && !is_another_;
  judged_failure_.reset();
  const auto result = server::StartMember(*launcher_, &server);
  const auto* failure = std::get_if<server::StartFailure>(&result);
  // A task that is killed while it joins another one runs on, with a disk that fails.
  if (failure == nullptr || successor_ != NodeId() || !process_->alive()) {
    return;
  }
  if (failure->code == server::ExitCode::kNotJoined && !disk_.crashed()) {
    return StopNotJoined(*failure);
  }
  const absl::Status status = StatusOf(*failure);
  if (disk_.crashed()) {
    crash_is_due_ = true;
  } else {
    // A refused repair quotes the failure that led to it.
    if (!judged_failure_.has_value() || !failure->text.starts_with(*judged_failure_)) {
      Tell(&NodeListener::StorageFailed, status, "starting");
    }
    StopBecause(status);
  }
  CountFailedStart(status, cut);
}

absl::Status SimNode::StatusOf(const server::StartFailure& failure) const {
  if (failure.damaged) {
    return absl::DataLossError(failure.text);
  }
  return disk_.has_failed() && disk_.last_error() == IoResult::kFull
             ? absl::ResourceExhaustedError(failure.text)
             : absl::FailedPreconditionError(failure.text);
}

void SimNode::StopNotJoined(const server::StartFailure& failure) {
  stop_reason_ = failure.text;
  stops_by_itself_ = true;
  crash_is_due_ = true;
  Tell(&NodeListener::NotJoined);
  world_.probes.Count(Probe::kJoinRefused);
  if (disk_.has_failed()) {
    return;
  }
  if (repairs_ || flags_.bootstraps()) {
    refusals_ = kRefusalsMax;
    Tell(&NodeListener::GivenUp);
  }
  // Otherwise its operator starts it again, and lets it replace nobody.
  flags_.join_replaces = {};
}

// A SimNode's ID is fixed, so machines must get their IDs in order: a repair waits for its turn.
void SimNode::AwaitSpareId() {
  const std::optional<server::JoinRecord> record =
      disk_.Exists(server::kJoinRecordName)
          ? server::ParseJoinRecord(disk_.Content(server::kJoinRecordName))
          : std::nullopt;
  if (!record.has_value() || record->files_made ||
      (record->repairs == NodeId() && !(repairs_ && disk_is_gone_))) {
    return;
  }
  if (!std::exchange(repairs_, true)) {
    refusals_ = 0;
    stop_reason_ = record->damage;
    Tell(&NodeListener::GivenUp);
  }
  repair_turn_ = process_->NewMonitor();
  const net::MonitorLock lock(*repair_turn_);
  repair_turn_->Await(Instant::Never(), [this] { return may_rejoin_; });
}

void SimNode::LoseVolume() {
  Wipe();
  world_.probes.Count(Probe::kVolumeLost);
  flags_ = AutoJoinSettings(settings_, id_, addresses_);
  repairs_ = true;
  refusals_ = 0;
  stop_reason_ = "its volume is lost";
  Tell(&NodeListener::GivenUp);
}

void SimNode::AllowRejoin() {
  may_rejoin_ = true;
  if (repair_turn_ != nullptr) {
    repair_turn_->NotifyAll();
  }
}

std::optional<server::StartFailure> SimNode::StartNode(const server::Settings& server) {
  const bool has_old_id = repairs_ ? server.node_id == id_ : server.node_id != id_;
  // Until a leader accepts the repair, the old files are in place and name the old ID.
  if (has_old_id &&
      (disk_.may_have_forgotten() || (repairs_ && disk_.MayBeCorrupt(server::kJoinRecordName)))) {
    stop_reason_ = std::string(server::kJoinRecordName) + ": the record of its repair is lost";
    refusals_ = kRefusalsMax;
    stops_by_itself_ = true;
    crash_is_due_ = true;
    return server::StartFailure{.text = stop_reason_};
  }
  if (!disk_is_gone_ || repairs_) {
    Tell(&NodeListener::Identified, server);
  }
  if (repairs_) {
    successor_ = server.node_id;
    stop_reason_ = "it is node " + std::to_string(successor_.value) + " from now on";
    stops_by_itself_ = true;
    crash_is_due_ = true;
    return server::StartFailure{.text = stop_reason_};
  }
  auto opened = server::OpenNodeFiles(launcher_->host(), server, &launcher_->log(),
                                      static_cast<std::uint64_t>(settings_.page_bytes),
                                      has_altered_data_ || alter_in_start_ ? storage::Data::kRows
                                      : settings_.starts_from_index != 0   ? storage::Data::kIndex
                                                                         : storage::Data::kMachine);
  if (const auto* failure = std::get_if<server::StartFailure>(&opened)) {
    if (!disk_.crashed() && !has_diverged_) {
      Tell(&NodeListener::StorageFailed, StatusOf(*failure), "opening the node's files");
    }
    return Failed(*failure);
  }
  has_started_ = true;
  if (BeganWithFirstRelease() && life_ == 1) {
    world_.probes.Count(Probe::kUpgraded);
  }
  auto& [wal_lock, store, stored] = std::get<server::OpenedFiles>(opened);
  config_ = ReplicaConfigOf(settings_, id_);
  config_.raft.cluster = server.cluster_id();
  config_.raft.incarnation = store.incarnation();
  if (settings_.own_limits != 0) {
    DrawLimits(settings_, limits_random_.Child(life_), &config_);
  }
  SetAltered(has_altered_data_ && !kv::Machine::FromImage(stored.image).has_value());
  Tell(&NodeListener::Loaded, stored);
  if (std::exchange(alter_in_start_, false)) {
    AlterMemory(&stored.image);
  }
  std::string error;
  replica_ = Replica::Start(config_, std::move(stored), election_random_.Child(life_), LocalTime(),
                            &error);
  if (!replica_.has_value() &&
      (disk_.may_have_forgotten() || disk_.may_have_lost_transactions() || has_altered_data_)) {
    // Each file, or each row, may be whole by itself, and one of them older than it was; or a
    // checkpoint has summed up what was in the memory.
    return Failed({server::ExitCode::kDataFolder, error, true});
  }
  if (!replica_.has_value()) {
    throw Violation("a node starts on its own files",
                    "node " + std::to_string(id_.value) +
                        " should start on its own files, but failed: " + error,
                    {{.kind = Evidence::Kind::kStarted, .node = id_}});
  }
  store_.emplace(std::move(store));
  files_.emplace(&*store_, disk_);
  refusals_ = 0;
  world_.quiet.Disturbed(now());
  stepped_back_ = false;
  StartServices(server);
  Tell(&NodeListener::Started);
  Step([](Replica&, Instant) {});
  LookAtDiskIfShort();
  return std::nullopt;
}

server::StartFailure SimNode::Failed(const server::StartFailure& failure) {
  judged_failure_ = failure.text;
  if (failure.damaged) {
    Tell(&NodeListener::FoundCorruption);
  }
  return failure;
}

void SimNode::StartProcess() {
  process_ = std::make_unique<Process>(world_.scheduler, &clock_, process_random_.Child(life_));
  for (int i = 0; i < pauses_; ++i) {
    process_->Pause();
  }
}

void SimNode::StartServices(server::Settings server) {
  server.core = config_;
  if (settings_.node_tasks != 0 || settings_.repair != 0) {
    member_file_ = std::make_unique<server::MemberFileKeeper>(
        launcher_->host(), server.data_dir, server.cluster_id(), id_, &launcher_->log());
    member_file_->Keep(replica_->node().membership().membership);
  }
  services_ = std::make_unique<NodeServices>(
      *this, std::move(server), DrawServiceLimits(settings_, process_random_.Child(life_).Child(0)),
      file_system_, world_.calls, id_);
  // Clients are told where the cluster is, and not of a machine that is tried alone.
  if (!was_tried_alone()) {
    services_->Listen(addresses_);
  }
  if (settings_.node_tasks != 0) {
    services_->StartTasks();
  }
}

void SimNode::KillProcess() {
  if (process_ != nullptr) {
    process_->Kill();
  }
  services_.reset();
  member_file_.reset();
  repair_turn_.reset();
  launcher_.reset();
  process_.reset();
}

void SimNode::Join(server::Settings flags) {
  world_.probes.Count(Probe::kMachineJoined);
  flags_ = std::move(flags);
  joined_ = true;
  Start();
}

void SimNode::Succeed(SimNode& repaired) {
  world_.probes.Count(Probe::kNodeRepaired);
  disk_.CopyFilesOf(repaired.disk_);
  repaired.EmptyDisk();
  flags_ = repaired.flags_;
  addresses_ = repaired.addresses_;
  joins_in_doubt_ = repaired.joins_in_doubt_;
  joined_ = true;
}

void SimNode::MovePeerPort() {
  ++addresses_.peer.port;
  SetPeerAddress(addresses_.peer, &flags_);
  stop_reason_ = "its peer port moves to " + addresses_.peer.ToString();
  stops_by_itself_ = true;
  crash_is_due_ = true;
}

// What has refused the files for good is told from what may pass.
void SimNode::CountFailedStart(const absl::Status& status, bool cut) {
  Tell(&NodeListener::DidNotStart, status, cut);
  if (!disk_.crashed() && !disk_.has_failed() && ++refusals_ >= kRefusalsMax) {
    Tell(&NodeListener::GivenUp);
  }
}

}  // namespace lockstep::sim
