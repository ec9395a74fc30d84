#include "sim/machine/node.h"

#include <utility>

#include "core/kv/command/requests.h"
#include "core/kv/format/tables.h"
#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "core/raft/state_sink.h"
#include "server/node/datadir/markers.h"
#include "server/node/datadir/member_file.h"
#include "sim/base/process.h"
#include "sim/base/violation.h"
#include "sim/machine/first_release.h"
#include "sim/machine/node_services.h"
#include "sim/machine/standalone_node.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

// The random streams of a node.
enum NodeRandomStream : std::uint64_t {
  kElections = 1,
  kCrashes,
  kIncarnation,
  kNodeLimits,
  kMachine
};

bool IsSpare(const Settings& settings, NodeId id) {
  return id.value > static_cast<std::uint64_t>(settings.nodes - settings.spares);
}

}  // namespace

SimNode::SimNode(NodeId id, const Settings& settings, const ClockError& clock, const Random& random,
                 MachineContext context, const std::vector<NodeListener*>& listeners)
    : id_(id),
      settings_(settings),
      config_(ReplicaConfigOf(settings, id)),
      standalone_incarnation_{(random.Child(kIncarnation).Next() >> 1) | 1},
      world_(context),
      election_random_(random.Child(kElections)),
      crash_random_(random.Child(kCrashes)),
      limits_random_(random.Child(kNodeLimits)),
      joined_(!IsSpare(settings, id)),
      machine_(this, id, AddressesOf(id), settings, clock, random.Child(kMachine), context) {
  config_.raft.cluster = ClusterOf(settings);
  if (joined_) {
    machine_.flags = InitialMemberSettings(settings, id);
  }
  for (NodeListener* const listener : listeners) {
    AddListener(listener);
  }
}

// ---- Lifecycle

bool SimNode::awaits_id() const {
  return is_repairing_ || (IsSpare(settings_, id_) && !has_started_);
}

void SimNode::Stop(Duration timeout) {
  if (!running() || paused() || crash_is_due() || std::exchange(is_stopping_, true)) {
    return;
  }
  world_.fault_free.BeginDisturbance();
  machine_.services().Stop(timeout, [this] {
    world_.probes.Count(Probe::kNodeShutDown);
    Exit("it was asked to stop");
  });
}

void SimNode::Exit(std::string reason) {
  stop_reason_ = std::move(reason);
  exits_voluntarily_ = true;
  machine_.is_exiting = true;
}

void SimNode::Crash() {
  if (std::exchange(is_stopping_, false)) {
    world_.fault_free.EndDisturbance(now());
  }
  world_.fault_free.Disturbed(now());  // the fault that causes it may have ended long ago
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
  driver_ = nullptr;
  machine_.KillProcess();
  repair_turn_.reset();
  exits_voluntarily_ = false;
}

void SimNode::Wipe() {
  Crash();
  if (!awaits_id()) {
    EmptyDisk();
    disk_is_gone_ = has_started_;
  }
}

void SimNode::EmptyDisk() {
  disk().Wipe();
  Notify(&NodeListener::DiskEmptied);
}

void SimNode::WipeAndStartFresh() {
  Wipe();
  if (awaits_id() || IsSpare(settings_, id_)) {
    return;  // it would join again, under another ID
  }
  if (settings_.bootstrap == kBootstrapAsEtcd && addresses().peer != AddressesOf(id_).peer) {
    return;  // it has moved, so its --initial-cluster is refused
  }
  has_started_ = false;
  disk_is_gone_ = false;
  has_foreign_identity_ = true;
  Notify(&NodeListener::IdentityChanged);
  world_.probes.Count(Probe::kStartedFreshUnderOldId);
}

void SimNode::RunStandalone(std::uint64_t writes) {
  if (has_started_ || restart_count() > 0 || running() || disk().room() < Disk::kPlenty ||
      BeganWithFirstRelease() || settings_.upgrade >= 3 ||
      settings_.bootstrap != kBootstrapStatic || IsSpare(settings_, id_)) {
    return;
  }
  const auto failure = [this](const std::string& why) {
    return Violation("drill-setup", "with node " + std::to_string(id_.value) +
                                        " as a single-node cluster, " + why);
  };
  const storage::FirstStart first{.incarnation = standalone_incarnation_,
                                  .membership = raft::MembershipOf({id_})};
  absl::StatusOr<storage::NodeStore> store = storage::NodeStore::Open(
      "", machine_.vfs.name(), {kCluster, id_}, first, storage::Expect::kFilesOrNone,
      static_cast<std::uint64_t>(settings_.page_bytes));
  if (!store.ok()) {
    throw failure("its files could not be opened: " + store.status().ToString());
  }
  StandaloneNode standalone(ReplicaConfigOf(settings_, id_), *std::move(store), election_random_,
                            failure);
  standalone.RunUntil([&] { return standalone.replica().node().commit_index() > Index(); });
  for (std::uint64_t i = 0; i < writes; ++i) {
    // These are the clients' keys, so that a response from this data is detected.
    standalone.Execute(
        kv::Transact{.transaction = kv::PutTransaction("k" + std::to_string(i % 10), "old")});
  }
  standalone_revision_ = standalone.replica().machine().summary().revision;
  has_started_ = true;
  has_foreign_identity_ = true;
  Notify(&NodeListener::IdentityChanged);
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
  has_foreign_identity_ = false;
  standalone_revision_ = Revision();
  refusals_ = 0;
  has_diverged_ = false;
  removal_exits_ = 0;
  alter_in_start_ = false;
  SetAltered(false);
  Notify(&NodeListener::IdentityChanged);
}

void SimNode::AcceptPeer(const SimNode& peer) {
  if (running() && !paused()) {
    machine_.services().AcceptPeer(peer.id(), peer.addresses().peer);
  }
}

void SimNode::Receive(const raft::Message& message) {
  if (!running()) {
    return;
  }
  if (message.origin == kTwinOrigin &&
      replica().node().committed_membership().membership.origin == Origin()) {
    return;  // no node could detect that it comes from a twin cluster
  }
  if (RunsFirstRelease() && message.rules_known != 0) {
    if (message.cluster == kCluster && message.to == id_) {
      CheckFirstReleaseReads(message);  // a misaddressed message is dropped unread
    }
    raft::Message downgraded = message;
    AsFirstRelease(&downgraded);
    return Receive(downgraded);
  }
  if (RunsOlderVersion() && message.rules_known > older_version()) {
    if (message.cluster == kCluster && message.to == id_) {
      CheckOlderVersionReads(message, older_version());
    }
    raft::Message downgraded = message;
    downgraded.rules_known = older_version();  // as a leader it raises the version no further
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
    driver_->PollDiskSpace();
  }
}

// Raft's messages go by node ID. A peer counts as connected if it listens at the address.
bool SimNode::IsConnected(NodeId peer, const std::string& address) const {
  const RpcPort* const port = world_.calls.PortAt(address);
  return port != nullptr && port->machine() == peer && !world_.network.IsCut(id_, peer);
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
  if (files.ok() &&
      storage::LowerNodeFiles(*std::move(files), BeganWithFirstRelease()  ? storage::Release::k01
                                                 : settings_.upgrade == 3 ? storage::Release::k02
                                                                          : storage::Release::k03)
          .ok()) {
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
  Exit(why);
  if (machine_.flags.repair && !has_foreign_identity_) {
    has_diverged_ = true;
    server::MarkDiverged(machine_.files, machine_.flags.data_dir, why)
        .IgnoreError();  // the divergence would be detected again
    return;
  }
  refusals_ = kRefusalsMax;
  Notify(&NodeListener::GivenUp);
}

// ---- The replica

void SimNode::Send(raft::Message message) {
  if (RunsFirstRelease()) {
    AsFirstRelease(&message);
  } else if (RunsOlderVersion()) {
    message.rules_known = older_version();
  }
  Notify(NodeListener::kSends, &NodeListener::Sends, message, world_.network.sent() + 1);
  TraceSink sink(world_.trace);
  raft::Tell(message, sink);
  world_.network.Send(std::move(message));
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
    Exit(*effects.expelled);
    Notify(&NodeListener::Removed);
    ++removal_exits_;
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
bool SimNode::RunsFirstRelease() const {
  return BeganWithFirstRelease() && restart_count() == 0 && !IsSpare(settings_, id_) &&
         replica().node().membership().membership.IsPlain();
}

bool SimNode::RunsOlderVersion() const {
  return BeganWithOlderVersion() && restart_count() == 0 && !IsSpare(settings_, id_) &&
         replica().node().membership().membership.rules <= older_version();
}

void SimNode::StepClockBack(Duration by) {
  clock().StepBack(by, now());
  if (running()) {
    driver_->ClockSteppedBack();
  }
  machine_.ClockChanged();
}

}  // namespace lockstep::sim
