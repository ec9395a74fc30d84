// lockstepd on a simulated Machine. It starts as the real one does, takes its node ID from its flags or its disk, and
// reaches its peers by address.

#ifndef LOCKSTEP_SIM_MACHINE_NODE_H_
#define LOCKSTEP_SIM_MACHINE_NODE_H_

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "core/replica.h"
#include "server/node/datadir/member_file.h"
#include "server/node/datadir/node_files.h"
#include "sim/machine/driver.h"
#include "sim/machine/machine.h"

namespace lockstep::sim {

// A node that has opened its files, and has no replica yet.
struct OpenedNode {
  server::Settings settings;  // includes the identity read from disk
  server::OpenedFiles files;

  kv::Machine* data() const { return files.stored.machine.get(); }  // null if empty
};

// How far a start has come.
struct StartProgress {
  bool reached_databases = false;
  std::optional<OpenedNode> opened;
};

class SimNode final : private Machine::Owner {
 public:
  // `random` is the parent of the node's random streams. REQUIRES: the listeners outlive this.
  SimNode(NodeId number, const Settings& settings, const ClockError& clock, const Random& random,
          MachineContext context, const std::vector<NodeListener*>& listeners);
  SimNode(const SimNode&) = delete;
  SimNode& operator=(const SimNode&) = delete;

  // The machine's number, by which plans, clients and the Network name it.
  NodeId number() const { return machine_.number; }
  // Whether the cause has touched this machine in the last `time`.
  bool IsTouchedBy(Cause cause, Duration time) const {
    return world_.causes.Touched(cause, number(), time, now());
  }
  // The node ID of the latest process. An initial member begins with its number, and a spare with 0.
  NodeId id() const { return id_; }
  Machine& machine() { return machine_; }
  const Machine& machine() const { return machine_; }
  // REQUIRES: `listener` outlives this, and no process has started.
  void AddListener(NodeListener* listener) { machine_.listeners.Add(this, listener); }

  // ---- Lifecycle

  // Starts a process on the disk's files, and runs it until it has a replica or blocks. Throws Violation if the process
  // refuses the files although no fault explains that. REQUIRES: !has_process().
  void Start();
  // As Start(), but the process passes its open files to `progress` and exits, instead of starting a replica.
  // REQUIRES: Deploy() was called, and `progress` outlives the process.
  void StartUntilOpen(StartProgress* progress);
  // Makes the first start show all rows to NodeListener::Loaded().
  void LoadRowsInFirstStart() { loads_rows_first_ = true; }
  // Removes a process that has exited, or whose disk has stopped. Leaves the disk as it is.
  void EndProcess();
  // Cuts the power or, at random, only kills the process.
  void Crash();
  // kill -9. The disk can be used afterwards. No start is due until Deploy().
  void Kill();
  // Sets the flags of the next start, and moves the machine to their addresses.
  // REQUIRES: Settings::is_deployed, and !has_process().
  void Deploy(server::Settings flags);
  // Simulates SIGTERM: the process transfers leadership and drains, for at most `timeout`. Crash() is then due. Does
  // nothing if the process is paused or has no replica.
  void Stop(Duration timeout);

  bool running() const { return driver_ != nullptr; }
  // Unlike running(), this is also true while the process bootstraps, joins or repairs the node.
  bool has_process() const { return machine_.has_process(); }
  bool paused() const { return machine_.paused(); }
  bool is_stopping() const { return is_stopping_; }
  // Counts the processes that have exited, and so identifies the current one.
  std::uint32_t restart_count() const { return machine_.restart_count(); }
  // Whether the caller must call Crash(), because the power failed or the process exited during the last event.
  bool crash_is_due() const { return machine_.must_stop(); }
  // Whether the process is exiting voluntarily, as after a disk error, and so without a power cut.
  bool exits_voluntarily() const { return exits_voluntarily_; }
  // Whether the node still emulates the previous release. REQUIRES: running().
  bool RunsPreviousRelease() const;

  // Whether the node will never run under its ID again: its files are corrupt or lost, or it was removed.
  bool given_up() const { return is_repairing_ || is_permanently_down(); }
  // Whether the node should be running: it is an initial member or has joined, and is not given up.
  bool is_in_service() const { return joined_ && !given_up(); }
  // Whether Start() is due.
  bool may_start() const {
    return joined_ && !is_kept_down_ && !has_process() && !is_permanently_down();
  }
  // Whether the node has ever opened its files.
  bool has_started() const { return has_started_; }
  // Whether the machine is joining the cluster or repairing itself, and has no new node ID yet.
  bool awaits_id() const {
    return joined_ && !is_permanently_down() && (is_repairing_ || id_ == NodeId());
  }
  // How many data directories the machine has had. Each wipe and each repair begins another.
  std::uint64_t directory_count() const { return joined_ ? 1 + directories_lost_ : 0; }
  // Whether the node was given up because of corrupt files, so that another machine may replace it.
  bool has_lost_files() const { return refusals_ >= kRefusalsMax && !has_foreign_identity_; }

  const server::Settings& flags() const { return machine_.flags; }
  const MachineAddresses& addresses() const { return machine_.addresses; }
  // Starts the first process of a spare machine.
  void Join(server::Settings flags);
  // Stops the machine permanently.
  void Retire(std::string reason);
  // Stops the process, so that the next one listens at another peer port. REQUIRES: running().
  void MovePeerPort();
  bool has_moved() const { return addresses().peer.port != AddressesOf(number()).peer.port; }
  // Whether it has moved, and a process with `server` may not start there by itself.
  bool IsMoveUnconfirmed(const server::Settings& server) const {
    return has_moved() && !server.auto_move && server.moved_from != AddressesOf(number()).peer;
  }
  // Returns nullopt if the file `members` is missing or corrupt.
  std::optional<server::MemberFile> StoredMemberFile() const;

  // Whether the node has lost its files or found them corrupt, and requests a new ID.
  bool is_repairing() const { return is_repairing_; }

  // Whether this is an initial member with a static member list and of this release, which has never started.
  bool MayRunStandalone() const;
  // Copies the files of a single-node cluster at `revision` from `files`. A process that starts on them has a foreign
  // identity. REQUIRES: MayRunStandalone().
  void AdoptStandaloneRun(const Disk& files, Revision revision);
  // Stops the node and wipes its disk, so that it next starts as the real member. REQUIRES: ran_standalone().
  void DiscardStandaloneRun();
  bool ran_standalone() const { return standalone_revision_ != Revision(); }
  // The revision that the standalone run reached.
  Revision standalone_revision() const { return standalone_revision_; }
  // The last voluntary exit or failed start. Its code is kOk if there was none since Deploy().
  const server::StartFailure& last_exit() const { return last_exit_; }
  const std::string& stop_reason() const { return last_exit_.text; }

  // All three do nothing unless the node runs.
  void Receive(const raft::Message& message);
  void Deliver(SimDriver::ReplicaInput input);
  void PollDiskSpace();

  // ---- Faults

  // Cuts the power at the nth change of the disk, counted from the beginning of its next start.
  void CutPowerInStart(std::uint64_t nth) { cut_in_start_ = nth; }
  // Makes a disk operation of the next start fail.
  void FailInStart(DiskFault fault) { fault_in_start_ = fault; }
  void DisarmCrashes();
  // Faults are injected here. After a disk error the node exits, and Crash() is due.
  Disk& disk() { return machine_.disk; }
  const Disk& disk() const { return machine_.disk; }
  // Whether the disk was replaced, so that the node has lost its votes and acknowledged entries.
  bool disk_is_gone() const { return disk_is_gone_; }
  // Crashes the node and replaces its disk with an empty one.
  void Wipe();
  // Calls Wipe(). The next start creates new files under the old ID, as if the node had never run.
  void WipeAndStartFresh();
  // Calls Wipe(). The next start uses auto-join, and gets a new ID as a repair does.
  void LoseVolume();
  // Makes the process exit, and the next one discard the data and repair the node under a new ID.
  // REQUIRES: running(), and the setting `repair`.
  void DiscardData(const std::string& why);
  // Whether the node's history is not the one that the Judge models: it uses a member's ID without being that member,
  // or a procedure has forked its cluster.
  bool has_foreign_identity() const { return has_foreign_identity_; }
  void SetForeignIdentity(bool is_foreign);
  // Corrupts the data that the next start loads into memory, by adding a key. Does nothing to an unwritten store.
  void AlterMemoryInStart() { alter_in_start_ = true; }
  // Whether AlterMemoryInStart() took effect, and the node's data still differs from that of its peers.
  bool has_altered_data() const { return has_altered_data_; }
  // From now on the disk is fast unless a fault slows it down, and work takes no time.
  void MakePerfect();

  // Call Machine::ClockChanged() after changing the clock.
  Clock& clock() { return machine_.clock; }
  const Clock& clock() const { return machine_.clock; }
  void StepClockBack(Duration by);
  // LocalTime() reads the node's clock; now() is the true time.
  Instant LocalTime() const { return clock().Read(now()); }
  SimTime now() const { return world_.scheduler.now(); }

  // The configuration of the latest process.
  const ReplicaConfig& config() const { return config_; }
  // REQUIRES, for these three: running().
  const SimDriver& driver() const { return *driver_; }
  const Replica& replica() const { return driver_->replica(); }
  const NodeServices& services() const { return machine_.services(); }

 private:
  std::optional<server::StartFailure> StartNode(const server::Settings& server) override;
  void BeforeFirstCall() override;
  void Send(raft::Message message) override;
  void OnEffects(const Effects& effects) override;
  void OnDiskFailure(const absl::Status& status, const char* what) override;

  bool BeganWithPreviousRelease() const {
    return settings_.upgrade == 1 || (settings_.upgrade == 2 && number().value % 2 == 0);
  }
  bool is_permanently_down() const {
    return !is_deployed_ && (refusals_ >= kRefusalsMax || removal_exits_ >= kRemovalExitsMax);
  }
  void Launch(bool cut);
  server::StartFailure Failed(const server::StartFailure& failure);
  bool NeedsOperator(const server::Settings& server, const server::StartFailure& failure) const;
  absl::Status StatusOf(const server::StartFailure& failure) const;
  void StopNotJoined(const server::StartFailure& failure);
  // Makes the process exit after the current event.
  void Exit(std::string reason, server::ExitCode code = server::ExitCode::kFailure);
  storage::Data DataToLoad() const;
  void GiveUp();
  void Expelled(const std::string& why);
  void BeginRepair(std::string reason);
  std::optional<server::StartFailure> Identify(const server::Settings& server);
  bool is_spare() const { return number().value > InitialMemberCount(settings_); }
  bool keeps_member_file() const { return settings_.node_tasks != 0 || settings_.repair != 0; }
  template <typename... Arguments>
  void Notify(const Arguments&... arguments) {
    machine_.listeners.Notify(arguments...);
  }
  void StopBecause(const absl::Status& status);
  void CountFailedStart(const absl::Status& status, bool cut);
  void EmptyDisk();
  void AlterMemory(kv::Image* image);
  void DowngradeFiles();
  void SetAltered(bool altered);
  void Diverged(const std::string& why);

  // A read error is transient. Files count as corrupt only if a second start refuses them too.
  static constexpr int kRefusalsMax = 2;
  // An operator may miss that a node was removed, and start it again.
  static constexpr int kRemovalExitsMax = 2;

  NodeId id_;
  const Settings settings_;
  ReplicaConfig config_;
  MachineContext world_;
  Random election_random_;
  Random crash_random_;
  Random limits_random_;

  bool is_stopping_ = false;
  bool exits_voluntarily_ = false;
  server::StartFailure last_exit_{.code = server::ExitCode::kOk};
  const bool is_deployed_ = settings_.is_deployed;
  bool is_kept_down_ = is_deployed_;
  bool loads_rows_first_ = false;
  bool has_started_ = false;
  bool joined_ = false;
  std::optional<std::string> reported_failure_;  // listeners know of this start failure
  bool has_diverged_ = false;                    // or was expelled, and may have marked its disk
  bool is_repairing_ = false;
  std::uint64_t directories_lost_ = 0;
  int removal_exits_ = 0;
  int refusals_ = 0;  // starts that have refused the files since the last success
  bool disk_is_gone_ = false;
  bool has_foreign_identity_ = false;
  Revision standalone_revision_;  // 0 without a standalone run
  bool alter_in_start_ = false;
  bool has_altered_data_ = false;
  std::uint64_t cut_in_start_ = 0;
  std::optional<DiskFault> fault_in_start_;
  StartProgress* progress_ = nullptr;  // null unless the process began with StartUntilOpen()
  SimDriver* driver_ = nullptr;        // null unless the machine serves
  Machine machine_;                    // last: its tasks use the other members
};

// The machines of a world, by number - 1.
using Nodes = std::vector<std::unique_ptr<SimNode>>;

// Returns the first machine whose node has `id`, or null. A member may have none: its machine has not started yet, or has
// another ID by now.
const SimNode* FindNode(const Nodes& nodes, NodeId id);

// Handles a kDeliver or kLinkReady event.
void HandleNetworkEvent(const Event& event, Network& network, const Nodes& nodes);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_NODE_H_
