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
  // `random` is the parent of the node's own streams. REQUIRES: the listeners outlive this.
  SimNode(NodeId id, const Settings& settings, const ClockError& clock, const Random& random,
          MachineContext context, const std::vector<NodeListener*>& listeners);
  SimNode(const SimNode&) = delete;
  SimNode& operator=(const SimNode&) = delete;

  NodeId id() const { return id_; }
  Machine& machine() { return machine_; }
  const Machine& machine() const { return machine_; }
  // REQUIRES: `listener` outlives this, and no process has started.
  void AddListener(NodeListener* listener) { machine_.listeners.Add(this, listener); }

  // ---- Life

  // Starts a process on what the disk holds, which runs until it has a replica or has to wait. Throws
  // Violation if the files are refused without a cause. REQUIRES: !has_process().
  void Start();
  // The power is cut, or, if the draw says so, only the process dies.
  void Crash();
  // SIGTERM: the process hands over its leadership and drains, for at most `timeout`. Crash() is then
  // due. Does nothing to a process that is paused, or has no replica.
  void Stop(Duration timeout);

  bool running() const { return driver_ != nullptr; }
  // It runs, or is on its way there: it bootstraps, joins or repairs itself.
  bool has_process() const { return machine_.has_process(); }
  bool paused() const { return machine_.paused(); }
  bool is_stopping() const { return is_stopping_; }
  // Counts the crashes so far, which tells the processes of one machine apart.
  std::uint32_t life() const { return machine_.life(); }
  // The power went during the last event, or was planned to: Crash() is due.
  bool crash_is_due() const { return machine_.must_stop(); }
  // It is due because the disk has failed: the process ends without a power cut.
  bool stops_by_itself() const { return stops_by_itself_; }
  // Whether it runs the first release still. REQUIRES: running().
  bool IsOfFirstRelease() const;
  bool IsOfRelease02() const;

  // It will never run under its ID again: its files are damaged or gone, or it is no member any more.
  bool given_up() const { return repairs_ || is_down_for_good(); }
  // Whether it is to run: it is not given up, and was a member from the beginning or has joined.
  bool is_in_service() const { return joined_ && !given_up(); }
  // Whether Start() is due.
  bool may_start() const { return joined_ && !has_process() && !is_down_for_good(); }
  // Whether it has ever opened its files as the member of its ID.
  bool has_started() const { return has_started_; }
  // Whether it is on its way to an ID. Its disk is then neither corrupted nor wiped, for the ID that it
  // would get next is another machine's.
  bool awaits_id() const;
  // Whether it gave up because its files are damaged, so that another machine may take its place.
  bool has_lost_files() const { return refusals_ >= kRefusalsMax && !has_foreign_identity_; }

  // What its processes are started with, and where they listen.
  const server::Settings& flags() const { return machine_.flags; }
  const MachineAddresses& addresses() const { return machine_.addresses; }
  // Starts the first process of a spare machine.
  void Join(server::Settings flags);
  // Whether a JoinCluster request of this machine got no response, and may still arrive.
  bool joins_in_doubt() const { return machine_.joins_in_doubt > 0; }
  // Stops the process, so that the next one listens at another peer port. REQUIRES: running().
  void MovePeerPort();
  bool has_moved() const { return addresses().peer.port != AddressesOf(id_).peer.port; }

  // It has moved its corrupt files aside, and asks for a new ID after AllowRejoin().
  bool repairs() const { return repairs_; }
  void AllowRejoin();
  // The ID that its repair has got; 0 until then. Its process then ends.
  NodeId successor() const { return successor_; }
  // A SimNode's ID is fixed: this spare takes over the disk, the flags and the addresses of the machine
  // that has got its ID. REQUIRES: neither has a process.
  void Succeed(SimNode& repaired);

  // Makes it a cluster by itself, which gets so many writes and is stopped. What then starts here
  // on its files is not the member of its number. Does nothing if it has ever started.
  void RunStandalone(std::uint64_t writes);
  // Stops it and empties its disk: it is the member from its next start on. REQUIRES:
  // ran_standalone().
  void ForgetTrial();
  bool ran_standalone() const { return trial_revision_ != Revision(); }
  // The revision of the data that it got then.
  Revision trial_revision() const { return trial_revision_; }
  // Why it last stopped by itself or did not start; for people.
  const std::string& stop_reason() const { return stop_reason_; }

  // All three do nothing unless the node runs.
  void Receive(const raft::Message& message);
  void Deliver(SimDriver::ReplicaInput input);
  void PollDiskSpace();

  // ---- Faults

  // Cuts the power at the nth change of the disk, counted from the beginning of its next start.
  void CutPowerInStart(std::uint64_t nth) { cut_in_start_ = nth; }
  // Lets an operation of its next start fail.
  void FailInStart(DiskFault fault) { fault_in_start_ = fault; }
  void DisarmCrashes();
  // To make it fail. A node whose disk fails stops: Crash() is due then.
  Disk& disk() { return machine_.disk; }
  const Disk& disk() const { return machine_.disk; }
  // Whether its disk was replaced, with what the node had promised.
  bool disk_is_gone() const { return disk_is_gone_; }
  // The power is cut and the disk is replaced by an empty one.
  void Wipe();
  // The same, and whoever starts it next does so as if it had never been there: it makes new files.
  void WipeAndForget();
  // As Wipe(). Its next start has auto-join, and gets a new ID as a repair does.
  void LoseVolume();
  // Whether what runs under its id is not the member of that id, by WipeAndForget() or RunStandalone().
  bool has_foreign_identity() const { return has_foreign_identity_; }
  // Puts a key that nobody wrote into what the node reads in its next start, on the way from its
  // disk to its memory. Not if nothing was ever written.
  void AlterMemoryInStart() { alter_in_start_ = true; }
  // Whether that was done, and its data is still not that of the others.
  bool has_altered_data() const { return has_altered_data_; }
  // From now on the disk is fast unless a fault slows it down, and work takes no time.
  void MakePerfect();

  // To be followed by Machine::ClockChanged().
  Clock& clock() { return machine_.clock; }
  const Clock& clock() const { return machine_.clock; }
  void StepClockBack(Duration by);
  // What its clock shows, and the true time.
  Instant LocalTime() const { return clock().Read(now()); }
  SimTime now() const { return world_.scheduler.now(); }

  // What its process was last started with.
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
  bool BeganWithRelease02() const { return settings_.upgrade == 3 && id_.value % 2 == 0; }
  bool is_down_for_good() const {
    return refusals_ >= kRefusalsMax || expulsions_ >= kExpulsionsMax || successor_ != NodeId();
  }
  void Launch(bool cut);
  server::StartFailure Failed(const server::StartFailure& failure);
  absl::Status StatusOf(const server::StartFailure& failure) const;
  void StopNotJoined(const server::StartFailure& failure);
  // The process exits by itself after the current event.
  void Exit(std::string reason);
  template <typename... Arguments>
  void Tell(const Arguments&... arguments) {
    machine_.listeners.Tell(arguments...);
  }
  void StopBecause(const absl::Status& status);
  void CountFailedStart(const absl::Status& status, bool cut);
  void EmptyDisk();
  void AlterMemory(kv::Image* image);
  void WriteAsEarlierRelease();
  void SetAltered(bool altered);
  void Diverged(const std::string& why);

  // A read that went wrong does so once: damage is what is found again.
  static constexpr int kRefusalsMax = 2;
  // Somebody may not notice that a node was removed, and start it again.
  static constexpr int kExpulsionsMax = 2;

  const NodeId id_;
  const Settings settings_;
  ReplicaConfig config_;
  const Incarnation trial_incarnation_;
  MachineContext world_;
  Random election_random_;
  Random crash_random_;
  Random limits_random_;

  bool is_stopping_ = false;
  bool stops_by_itself_ = false;  // crash_is_due(), and the process ends without a power cut
  std::string stop_reason_;
  bool has_started_ = false;  // ever, with success
  bool joined_ = true;
  std::optional<std::string> judged_failure_;  // of this start, which listeners know already
  bool has_diverged_ = false;                  // and has noted that on its disk
  bool repairs_ = false;
  bool may_rejoin_ = false;
  NodeId successor_;
  int expulsions_ = 0;
  int refusals_ = 0;           // of its files since they were last accepted
  bool disk_is_gone_ = false;  // with what it had promised
  bool has_foreign_identity_ = false;
  Revision trial_revision_;  // of the data that it was tried alone with; 0: it was not
  bool alter_in_start_ = false;
  bool has_altered_data_ = false;
  std::uint64_t cut_in_start_ = 0;
  std::optional<DiskFault> fault_in_start_;
  std::unique_ptr<net::Monitor> repair_turn_;
  SimDriver* driver_ = nullptr;  // the machine's, while it has one
  Machine machine_;              // last: its tasks use the other members
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_NODE_H_
