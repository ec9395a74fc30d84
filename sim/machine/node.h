// A member of the simulated cluster. It runs on a Machine, starts as lockstepd does, and exchanges Raft's messages
// through the Network by node ID.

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
#include "sim/machine/driver.h"
#include "sim/machine/machine.h"

namespace lockstep::sim {

class SimNode final : private Machine::Owner {
 public:
  // `random` is the parent of the node's random streams. REQUIRES: the listeners outlive this.
  SimNode(NodeId id, const Settings& settings, const ClockError& clock, const Random& random,
          MachineContext context, const std::vector<NodeListener*>& listeners);
  SimNode(const SimNode&) = delete;
  SimNode& operator=(const SimNode&) = delete;

  NodeId id() const { return id_; }
  Machine& machine() { return machine_; }
  const Machine& machine() const { return machine_; }
  // REQUIRES: `listener` outlives this, and no process has started.
  void AddListener(NodeListener* listener) { machine_.listeners.Add(this, listener); }

  // ---- Lifecycle

  // Starts a process on the disk's files, and runs it until it has a replica or blocks. Throws Violation if the process
  // refuses the files although no fault explains that. REQUIRES: !has_process().
  void Start();
  // Cuts the power or, at random, only kills the process.
  void Crash();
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
  // Whether the node still emulates release 0.1; or 0.2 or 0.3, by their cluster version. REQUIRES: running().
  bool RunsFirstRelease() const;
  bool RunsOlderVersion() const;

  // Whether the node will never run under its ID again: its files are corrupt or lost, or it was removed.
  bool given_up() const { return is_repairing_ || is_permanently_down(); }
  // Whether the node should be running: it is an initial member or has joined, and is not given up.
  bool is_in_service() const { return joined_ && !given_up(); }
  // Whether Start() is due.
  bool may_start() const { return joined_ && !has_process() && !is_permanently_down(); }
  // Whether the node has ever opened its files under its ID.
  bool has_started() const { return has_started_; }
  // Whether the machine is waiting for a node ID. Faults must then neither corrupt nor wipe its disk, because the ID
  // that it would get next belongs to another machine.
  bool awaits_id() const;
  // Whether the node was given up because of corrupt files, so that another machine may replace it.
  bool has_lost_files() const { return refusals_ >= kRefusalsMax && !has_foreign_identity_; }

  const server::Settings& flags() const { return machine_.flags; }
  const MachineAddresses& addresses() const { return machine_.addresses; }
  // Starts the first process of a spare machine.
  void Join(server::Settings flags);
  // Whether a JoinCluster request of this machine got no response, and may still arrive.
  bool joins_in_doubt() const { return machine_.joins_in_doubt > 0; }
  // Stops the process, so that the next one listens at another peer port. REQUIRES: running().
  void MovePeerPort();
  bool has_moved() const { return addresses().peer.port != AddressesOf(id_).peer.port; }

  // Whether the node has moved its corrupt files aside. It requests a new ID after AllowRejoin().
  bool is_repairing() const { return is_repairing_; }
  void AllowRejoin();
  // The new ID that the repair has obtained, after which the process exits; 0 until then.
  NodeId successor() const { return successor_; }
  // Moves the disk, flags and addresses of `repaired` to this spare, whose ID the repair has obtained. This is needed
  // because a SimNode's ID is fixed. REQUIRES: neither node has a process.
  void InheritMachine(SimNode& repaired);

  // Runs a single-node cluster on the disk, applies `writes` puts, and stops it. A process that starts on these files
  // has a foreign identity. Does nothing if the node has ever started.
  void RunStandalone(std::uint64_t writes);
  // Stops the node and wipes its disk, so that it next starts as the real member. REQUIRES: ran_standalone().
  void DiscardStandaloneRun();
  bool ran_standalone() const { return standalone_revision_ != Revision(); }
  // The revision that RunStandalone() reached.
  Revision standalone_revision() const { return standalone_revision_; }
  // A human-readable reason for the last voluntary exit or failed start.
  const std::string& stop_reason() const { return stop_reason_; }

  // All four do nothing unless the node runs.
  void AcceptPeer(
      const SimNode& peer);  // which announces its address, as a real one does when it connects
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
  // Whether the node uses a member's ID without being that member, after WipeAndStartFresh() or RunStandalone().
  bool has_foreign_identity() const { return has_foreign_identity_; }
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
  bool IsConnected(NodeId peer, const std::string& address) const override;
  void OnEffects(const Effects& effects) override;
  void OnDiskFailure(const absl::Status& status, const char* what) override;

  bool BeganWithFirstRelease() const {
    return settings_.upgrade == 1 || (settings_.upgrade == 2 && id_.value % 2 == 0);
  }
  bool BeganWithOlderVersion() const { return settings_.upgrade >= 3 && id_.value % 2 == 0; }
  std::uint32_t older_version() const {
    return settings_.upgrade == 3 ? raft::kRulesOfRelease02 : raft::kRulesOfRelease03;
  }
  bool is_permanently_down() const {
    return refusals_ >= kRefusalsMax || removal_exits_ >= kRemovalExitsMax ||
           successor_ != NodeId();
  }
  void Launch(bool cut);
  server::StartFailure Failed(const server::StartFailure& failure);
  absl::Status StatusOf(const server::StartFailure& failure) const;
  void StopNotJoined(const server::StartFailure& failure);
  // Makes the process exit after the current event.
  void Exit(std::string reason);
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

  const NodeId id_;
  const Settings settings_;
  ReplicaConfig config_;
  const Incarnation standalone_incarnation_;
  MachineContext world_;
  Random election_random_;
  Random crash_random_;
  Random limits_random_;

  bool is_stopping_ = false;
  bool exits_voluntarily_ = false;
  std::string stop_reason_;
  bool has_started_ = false;
  bool joined_ = true;
  std::optional<std::string> reported_failure_;  // listeners know of this start failure
  bool has_diverged_ = false;                    // and has marked its disk
  bool is_repairing_ = false;
  bool may_rejoin_ = false;
  NodeId successor_;
  int removal_exits_ = 0;
  int refusals_ = 0;  // starts that have refused the files since the last success
  bool disk_is_gone_ = false;
  bool has_foreign_identity_ = false;
  Revision standalone_revision_;  // 0 without RunStandalone()
  bool alter_in_start_ = false;
  bool has_altered_data_ = false;
  std::uint64_t cut_in_start_ = 0;
  std::optional<DiskFault> fault_in_start_;
  std::unique_ptr<net::Monitor> repair_turn_;  // a repair waits here for AllowRejoin()
  SimDriver* driver_ = nullptr;                // null unless the machine serves
  Machine machine_;                            // last: its tasks use the other members
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_NODE_H_
