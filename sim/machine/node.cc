#include "sim/machine/node.h"

#include <utility>

#include "core/kv/format/tables.h"
#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "core/raft/state_sink.h"
#include "server/node/datadir/markers.h"
#include "server/node/datadir/member_file.h"
#include "server/node/membership/identity.h"
#include "sim/base/process.h"
#include "sim/machine/node_services.h"
#include "sim/machine/previous_release.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

// The random streams of a node.
enum NodeRandomStream : std::uint64_t { kElections = 1, kCrashes, kNodeLimits = 4, kMachine };

}  // namespace

SimNode::SimNode(NodeId number, const Settings& settings, const ClockError& clock,
                 const Random& random, MachineContext context,
                 const std::vector<NodeListener*>& listeners)
    : settings_(settings),
      config_(ReplicaConfigOf(settings, number)),
      world_(context),
      election_random_(random.Child(kElections)),
      crash_random_(random.Child(kCrashes)),
      limits_random_(random.Child(kNodeLimits)),
      machine_(this, number, AddressesOf(number), settings, clock, random.Child(kMachine),
               context) {
  config_.raft.cluster = ClusterOf(settings);
  if (!is_spare()) {
    id_ = number;
    joined_ = true;
    machine_.flags = InitialMemberSettings(settings, number);
  }
  for (NodeListener* const listener : listeners) {
    AddListener(listener);
  }
}

// ---- Lifecycle

void SimNode::Stop(Duration timeout) {
  if (!running() || paused() || crash_is_due() || std::exchange(is_stopping_, true)) {
    return;
  }
  world_.causes.Begin(Cause::kFault);
  machine_.services().Stop(timeout, [this] {
    world_.probes.Count(Probe::kNodeShutDown);
    Exit("it was asked to stop");
  });
}

void SimNode::Exit(std::string reason, server::ExitCode code) {
  last_exit_ = {code, std::move(reason)};
  exits_voluntarily_ = true;
  machine_.is_exiting = true;
}

void SimNode::Crash() {
  if (std::exchange(is_stopping_, false)) {
    world_.causes.End(Cause::kFault, now());
  }
  world_.causes.Record(Cause::kFault, now());  // the fault that causes it may have ended long ago
  const std::uint64_t how = crash_random_.Below(4);
  const bool power_cut = disk().crashed() || (!exits_voluntarily_ && how != 0);
  Notify(&NodeListener::Stops, power_cut);
  if (power_cut) {
    disk().Crash(crash_random_, how <= 1 ? CrashMode::kDropAll : CrashMode::kRandom);
  } else {
    disk().KillProcess();
  }
  if (exits_voluntarily_) {
    disk().DisarmFaults();
  }
  EndProcess();
}

void SimNode::Kill() {
  is_kept_down_ = true;
  if (std::exchange(is_stopping_, false)) {
    world_.causes.End(Cause::kFault, now());
  }
  if (has_process()) {
    world_.causes.Record(Cause::kFault, now());
    Notify(&NodeListener::Stops, false);
  }
  disk().KillProcess();
  EndProcess();
  disk().StartProcess();
}

void SimNode::EndProcess() {
  driver_ = nullptr;
  machine_.KillProcess();
  progress_ = nullptr;
  exits_voluntarily_ = false;
}

void SimNode::Retire(std::string reason) {
  if (has_process()) {
    Exit(reason);
  }
  last_exit_.text = std::move(reason);
  removal_exits_ = kRemovalExitsMax;
  Notify(&NodeListener::GivenUp);
}

void SimNode::Expelled(const std::string& why) {
  Exit(why, server::ExitCode::kExpelled);
  Notify(&NodeListener::Removed);
  ++removal_exits_;
}

void SimNode::GiveUp() {
  refusals_ = kRefusalsMax;
  Notify(&NodeListener::GivenUp);
}

void SimNode::Wipe() {
  Crash();
  EmptyDisk();
  disk_is_gone_ = flags().expects_data;
  is_repairing_ = is_repairing_ && !disk_is_gone_ && flags().auto_join;
  if (!disk_is_gone_ && !is_repairing_) {
    id_ = is_spare() || flags().auto_join ? NodeId() : number();
  }
}

void SimNode::EmptyDisk() {
  disk().Wipe();
  ++directories_lost_;
  has_diverged_ = false;
  Notify(&NodeListener::DiskEmptied);
}

void SimNode::WipeAndStartFresh() {
  Wipe();
  if (is_spare() || id_ != number() || flags().auto_join) {
    return;  // its flags do not name its ID
  }
  if (settings_.bootstrap == kBootstrapAsEtcd && has_moved()) {
    return;  // its --initial-cluster is refused
  }
  has_started_ = disk_is_gone_ = machine_.flags.expects_data = machine_.flags.repair = false;
  SetForeignIdentity(true);
  world_.probes.Count(Probe::kStartedFreshUnderOldId);
}

void SimNode::SetForeignIdentity(bool is_foreign) {
  has_foreign_identity_ = is_foreign;
  Notify(&NodeListener::IdentityChanged);
}

bool SimNode::MayRunStandalone() const {
  return !has_started_ && restart_count() == 0 && !has_process() &&
         disk().room() == Disk::kPlenty && settings_.upgrade == 0 &&
         settings_.bootstrap == kBootstrapStatic && !is_spare();
}

void SimNode::AdoptStandaloneRun(const Disk& files, Revision revision) {
  disk().CopyFilesOf(files);
  standalone_revision_ = revision;
  has_started_ = machine_.flags.expects_data = true;
  machine_.flags.repair = false;
  SetForeignIdentity(true);
  world_.probes.Count(Probe::kRanAsSingleNodeCluster);
}

void SimNode::DiscardStandaloneRun() {
  Notify(&NodeListener::StandaloneRunEnds);
  if (has_process()) {
    Crash();
  }
  EmptyDisk();
  has_started_ = false;
  disk_is_gone_ = false;
  machine_.flags.expects_data = false;
  machine_.flags.repair = settings_.repair != 0;
  standalone_revision_ = Revision();
  refusals_ = 0;
  removal_exits_ = 0;
  alter_in_start_ = false;
  SetAltered(false);
  SetForeignIdentity(false);
}

void SimNode::Receive(const raft::Message& message) {
  if (!running()) {
    return;
  }
  if (message.origin == kTwinOrigin &&
      replica().node().committed_membership().membership.origin == Origin()) {
    return;  // no node could detect that it comes from a twin cluster
  }
  if (RunsPreviousRelease() && message.rules_known > raft::kOldestServedVersion) {
    if (message.cluster == kCluster && message.to == id_) {
      CheckPreviousReleaseReads(message);  // a misaddressed message is dropped unread
    }
    raft::Message downgraded = message;
    downgraded.rules_known =
        raft::kOldestServedVersion;  // as a leader it raises the version no further
    return Receive(downgraded);
  }
  driver_->Deliver(message);
}

void SimNode::Deliver(SimDriver::ReplicaInput input) {
  if (running()) {
    driver_->Deliver(std::move(input));
  }
}

void SimNode::PollDiskSpace() {
  if (running()) {
    driver_->PollDiskSpace(SimDriver::Execution::kEnqueueOnly);
  }
}

void SimNode::DisarmCrashes() {
  disk().DisarmFaults();
  machine_.crash_point = CrashPoint::kNone;
}

void SimNode::MakePerfect() {
  machine_.latency.MakePerfect();
  cut_in_start_ = 0;
  fault_in_start_.reset();
  machine_.cut_in_state_write = 0;
  alter_in_start_ = false;
}

// Downgrades the files to the release that the previous process emulated, so that faults in this start hit their
// migration. Corrupt files stay unchanged.
void SimNode::DowngradeFiles() {
  absl::StatusOr<storage::NodeFiles> files = storage::LockNodeFiles(
      "", machine_.vfs.name(), {.cluster = kCluster, .node = id_}, storage::Expect::kFiles,
      static_cast<std::uint64_t>(settings_.page_bytes));
  if (files.ok() && storage::LowerNodeFiles(*std::move(files)).ok()) {
    world_.probes.Count(Probe::kOldFormatFilesFound);
    Notify(&NodeListener::FilesDowngraded);
  }
}

// ---- Divergence

void SimNode::SetAltered(bool altered) {
  has_altered_data_ = altered;
  Notify(&NodeListener::DataAltered);
}

// Adds a key that no client reads, so that responses stay correct until the divergence is detected. The digest is
// recomputed, as if the key had been applied.
void SimNode::AlterMemory(kv::Image* image) {
  const Revision revision = image->summary.revision;
  if (revision < Revision{2}) {
    return;
  }
  // Each alteration is unique, because a quorum of equal ones would win the comparison.
  const std::string value = std::to_string(id_.value) + "." + std::to_string(restart_count());
  std::string error;
  std::optional<kv::Contents> contents = kv::ReadRows(std::move(image->rows), &error);
  CORE_ASSERT(contents.has_value());
  contents->keys.push_back({.id = {revision, kv::kRowSubMax},
                            .key_value = {.key = "nobody wrote this",
                                          .value = value,
                                          .create_revision = revision,
                                          .mod_revision = revision,
                                          .version = 1}});
  *image = kv::MakeImage(image->summary, image->membership, *contents);
  world_.probes.Count(Probe::kMemoryAltered);
  SetAltered(true);
}

// As in lockstepd, the files count as corrupt from now on.
void SimNode::Diverged(const std::string& why) {
  Notify(&NodeListener::Diverged, why);
  if (machine_.flags.repair) {
    return DiscardData(why);
  }
  Exit(why);
  GiveUp();
}

void SimNode::DiscardData(const std::string& why) {
  Exit(why);
  has_diverged_ = true;
  server::MarkDiverged(machine_.files, machine_.flags.data_dir, why)
      .IgnoreError();  // a divergence would be detected again
}

// ---- The replica

void SimNode::Send(raft::Message message) {
  if (RunsPreviousRelease()) {
    message.rules_known = raft::kOldestServedVersion;
  }
  SimPeerLinks& links = machine_.services().links();
  links.Connect(message.to);
  Notify(NodeListener::kSends, &NodeListener::Sends, message, world_.network.sent() + 1);
  TraceSink sink(world_.trace);
  raft::Tell(message, sink);
  if (const NodeId to = links.MachineOf(message.to); to != NodeId()) {
    world_.network.Send(number(), to, std::move(message));
  }
}

void SimNode::OnEffects(const Effects& effects) {
  if (effects.diverged.has_value()) {
    return Diverged(*effects.diverged);
  }
  if (std::ranges::any_of(effects.events, [](const raft::Event& event) {
        return event.kind == raft::Event::Kind::kSnapshotInstalled;
      })) {
    SetAltered(false);  // the snapshot has replaced all data
  }
  if (effects.expelled.has_value() && !crash_is_due()) {
    Expelled(*effects.expelled);
    if (keeps_member_file()) {
      has_diverged_ = true;
      server::RecordExpulsion(machine_.files, flags()).IgnoreError();  // it would be expelled again
    }
  }
}

void SimNode::OnDiskFailure(const absl::Status& status, const char* what) {
  // The key that AlterMemory() adds has never been on the disk.
  if (has_altered_data_ && status == storage::LostValueError()) {
    return StopBecause(status);
  }
  Notify(&NodeListener::StorageFailed, status, what);
  StopBecause(status);
  if (absl::IsDataLoss(status)) {
    server::MarkSuspect(machine_.files, machine_.flags.data_dir).IgnoreError();
  }
}

void SimNode::StopBecause(const absl::Status& status) {
  Exit(status.ToString());
  Notify(&NodeListener::StopsBecause, status);
}

// The only member of a cluster raises the cluster version immediately, which ends the emulation.
bool SimNode::RunsPreviousRelease() const {
  return BeganWithPreviousRelease() && restart_count() == 0 && !is_spare() &&
         replica().node().membership().membership.rules <= raft::kOldestServedVersion;
}

void SimNode::StepClockBack(Duration by) {
  clock().StepBack(by, now());
  if (running()) {
    driver_->ClockSteppedBack();
  }
  machine_.ClockChanged();
}

const SimNode* FindNode(const Nodes& nodes, NodeId id) {
  const auto found = std::ranges::find(nodes, id, &SimNode::id);
  return id == NodeId() || found == nodes.end() ? nullptr : found->get();
}

void HandleNetworkEvent(const Event& event, Network& network, const Nodes& nodes) {
  SimNode& node = *nodes[std::size_t{event.target} - 1];
  if (event.kind == EventKind::kDeliver) {
    if (const std::optional<raft::Message> message = network.Take(event)) {
      node.Receive(*message);
    }
  } else if (const std::optional<Network::Loss> loss = network.NoticedLoss(event)) {
    if (const NodeId peer = nodes[loss->to.value - 1]->id(); peer != NodeId()) {
      node.Deliver(SimDriver::LostMessages{peer});
    }
  }
}

}  // namespace lockstep::sim
