// One simulated machine: its clock, its disk, and the process that runs on it, which is the real
// replica on the real storage, driven as the server drives them. Decides nothing about consensus.

#ifndef LOCKSTEP_SIM_MACHINE_NODE_H_
#define LOCKSTEP_SIM_MACHINE_NODE_H_

#include <algorithm>
#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "absl/functional/function_ref.h"
#include "core/random.h"
#include "core/replica.h"
#include "core/types.h"
#include "server/node/base/settings.h"
#include "server/node/base/start_failure.h"
#include "sim/base/clock.h"
#include "sim/base/probes.h"
#include "sim/base/quiet.h"
#include "sim/base/scheduler.h"
#include "sim/disk/disk.h"
#include "sim/disk/file_system.h"
#include "sim/disk/vfs.h"
#include "sim/machine/network.h"
#include "sim/machine/node_listener.h"
#include "sim/machine/replica_host.h"
#include "sim/machine/server_settings.h"
#include "sim/plan/plan.h"
#include "sim/trace/trace.h"
#include "storage/node_store.h"
#include "storage/state_jobs.h"
#include "storage/store_disk.h"

namespace lockstep::net {
class Monitor;
}
namespace lockstep::server {
class MemberFileKeeper;
}

namespace lockstep::sim {

class NodeServices;
class Process;
class RpcNetwork;
class SimLauncher;

// What all machines of a world share.
struct Surroundings {
  Scheduler& scheduler;
  Network& network;
  Trace& trace;
  ProbeCounts& probes;
  Quiet& quiet;
  RpcNetwork& calls;
};

// Where a planned crash strikes.
enum class CrashPoint : std::uint8_t {
  kNone = 0,
  kBeforeStoring,  // a write to log.db was handed out and waits for the disk
  kAfterStoring,   // it is on the disk, and the replica does not know yet
};

class SimNode final : public ReplicaHost {
 public:
  // Clients are told through `replies`. `random` is the parent of the machine's own streams.
  // REQUIRES: the listeners outlive this.
  SimNode(NodeId id, const Settings& settings, const ClockError& clock, const Random& random,
          Surroundings surroundings, std::vector<NodeListener*> listeners,
          std::function<void(NodeId, Reply)> replies);
  ~SimNode() override;
  SimNode(const SimNode&) = delete;
  SimNode& operator=(const SimNode&) = delete;

  NodeId id() const { return id_; }

  // One more listener. REQUIRES: it outlives this, and no process has started.
  void AddListener(NodeListener* listener);

  // ---- Life

  // Starts a process on what the disk holds, which runs until it has a replica or has to wait. Throws
  // Violation if the files are refused without a cause. REQUIRES: !has_process().
  void Start();
  // The power is cut, or, if the draw says so, only the process dies.
  void Crash();
  // SIGTERM: the process hands over its leadership and drains, for at most `timeout`. Crash() is then
  // due. Does nothing to a process that is paused, or has no replica.
  void Stop(Duration timeout);
  // The process stands still while time goes on: what reaches it waits. Pauses nest.
  void Pause();
  void Resume();

  bool running() const { return replica_.has_value(); }
  // It runs, or is on its way there: it bootstraps, joins or repairs itself.
  bool has_process() const { return process_ != nullptr; }
  bool paused() const { return pauses_ > 0; }
  bool stores_log() const { return !log_group_.empty(); }
  std::size_t loads_in_flight() const { return loads_.size(); }
  const StateWrite* storing_state() const override;
  // Whether state.db is still to be read, or closed, for followers.
  bool reads_parts() const;
  // Counts the crashes so far, which tells the processes of one machine apart.
  std::uint32_t life() const { return life_; }

  // The power went during the last event, or was planned to: Crash() is due.
  bool crash_is_due() const override { return crash_is_due_ || (has_process() && disk_.crashed()); }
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
  bool has_lost_files() const { return refusals_ >= kRefusalsMax && !is_another_; }

  // What its processes are started with, and where they listen.
  const server::Settings& flags() const { return flags_; }
  const MachineAddresses& addresses() const { return addresses_; }
  // Starts the first process of a spare machine.
  void Join(server::Settings flags);
  // Whether a JoinCluster request of this machine got no response, and may still arrive.
  bool joins_in_doubt() const { return joins_in_doubt_ > 0; }
  // Stops the process, so that the next one listens at another peer port. REQUIRES: running().
  void MovePeerPort();
  bool has_moved() const { return addresses_.peer.port != AddressesOf(id_).peer.port; }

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
  void TryAlone(std::uint64_t writes);
  // Stops it and empties its disk: it is the member from its next start on. REQUIRES:
  // was_tried_alone().
  void ForgetTrial();
  bool was_tried_alone() const { return trial_revision_ != Revision(); }
  // The revision of the data that it got then.
  Revision trial_revision() const { return trial_revision_; }
  // Why it last stopped by itself or did not start; for people.
  const std::string& stop_reason() const { return stop_reason_; }

  // Handles an event for this machine: a deadline, something stored, a snapshot read.
  void Handle(const Event& event);
  void Receive(const raft::Message& message);
  void Submit(Request request, std::optional<Duration> patience) override;
  void Cancel(RequestId id) override;
  void Watch(WatchStreamId stream, const WatchRequest& request) override;
  void WatchTaken(WatchStreamId stream, std::uint64_t bytes) override;
  void EndWatch(WatchStreamId stream) override;
  // Who is told what streams are told; nobody, if this is not called.
  void TellWatchers(std::function<void(NodeId, WatchAnswer)> watchers) {
    watchers_ = std::move(watchers);
  }
  void RequestCheckpoint() override;
  void ResponsesTaken(const std::vector<RequestId>& ids) override;
  // What was sent to `peer` may not have arrived, as the transport says.
  void MessagesLost(NodeId peer);
  void ConnectionRefused(NodeId peer);
  bool IsConnected(NodeId peer, const std::string& address) const override;

  // ---- Faults

  // Lets the power go at the nth change that the disk is asked for from now on.
  void CutPowerAtChange(std::uint64_t nth) { disk_.CutPowerAt(nth); }
  // The same, counted from the beginning of its next start.
  void CutPowerInStart(std::uint64_t nth) { cut_in_start_ = nth; }
  // Lets an operation of its next start fail.
  void FailInStart(DiskFault fault) { fault_in_start_ = fault; }
  // As CutPowerAtChange(), counted from the beginning of its next write to state.db.
  void CutPowerInStateWrite(std::uint64_t nth) { cut_in_state_write_ = nth; }
  // Crashes when a write to log.db next gets to this point.
  void CrashAt(CrashPoint point) { crash_point_ = point; }
  void DisarmCrashes();
  void SlowDiskDown(Duration by) { disk_slower_ = disk_slower_ + by; }
  // No storage operation begun before then is done before then.
  void StallDisk(SimTime until) { disk_stalled_until_ = std::max(disk_stalled_until_, until); }
  void StallState(SimTime until) { state_stalled_until_ = std::max(state_stalled_until_, until); }
  // To make it fail. A node whose disk fails stops: Crash() is due then.
  Disk& disk() { return disk_; }
  const Disk& disk() const { return disk_; }
  // Whether its disk was replaced, with what the node had promised.
  bool disk_is_gone() const { return disk_is_gone_; }
  // Tells the replica what room its disk has; it also learns that with each write that is done.
  void LookAtDisk() override;
  // The power is cut and the disk is replaced by an empty one.
  void Wipe();
  // The same, and whoever starts it next does so as if it had never been there: it makes new files.
  void WipeAndForget();
  // As Wipe(). Its next start has auto-join, and gets a new ID as a repair does.
  void LoseVolume();
  // Whether what runs under its id is not the member of that id, by WipeAndForget() or TryAlone().
  bool is_another() const { return is_another_; }
  // Puts a key that nobody wrote into what the node reads in its next start, on the way from its
  // disk to its memory. Not if nothing was ever written.
  void AlterMemoryInStart() { alter_in_start_ = true; }
  // Whether that was done, and its data is still not that of the others.
  bool has_altered_data() const { return has_altered_data_; }
  // From now on the disk is fast unless a fault slows it down, and work takes no time.
  void MakePerfect();
  static constexpr Duration kPerfectDiskTimeMax = Microseconds(600);
  // When the disk will have done what it has been given so far.
  SimTime disk_busy_until() const { return disk_busy_until_; }

  // To be followed by ClockChanged().
  Clock& clock() { return clock_; }
  const Clock& clock() const { return clock_; }
  void ClockChanged();
  void StepClockBack(Duration by);

  // REQUIRES: running().
  const Replica& replica() const override { return *replica_; }
  const NodeServices& services() const { return *services_; }
  // The process, from the beginning of Start() until Crash().
  Process& process() override { return *process_; }
  // What its process was last started with.
  const ReplicaConfig& config() const override { return config_; }
  // What its clock shows, and the true time.
  Instant LocalTime() const override;
  SimTime now() const { return world_.scheduler.now(); }
  // When the replica wants to be told the time.
  Instant deadline() const { return deadline_; }
  // Whether effects of inputs wait to be taken; and what the replica was before these inputs, or
  // before the last ones.
  bool effects_wait() const { return effects_wait_; }
  Role role_before() const { return role_before_; }
  Index commit_before() const { return commit_before_; }
  // Whether it would answer a read by a lease now. Not if it cannot know that its clock has gone
  // back.
  bool HoldsLease() const;

 private:
  // Lets the replica handle one input, then carries out what it wants done; or later, if more
  // inputs wait.
  void Step(absl::FunctionRef<void(Replica&, Instant)> input);
  // Whether inputs are queued.
  bool Waits() const { return paused() || is_working_; }
  void HandleWhatWaited();
  bool MayHandleMore() const;
  void TakeEffects();
  void CarryOut(Effects&& effects);
  bool BeganWithFirstRelease() const {
    return settings_.upgrade == 1 || (settings_.upgrade == 2 && id_.value % 2 == 0);
  }
  bool BeganWithRelease02() const { return settings_.upgrade == 3 && id_.value % 2 == 0; }
  bool is_down_for_good() const {
    return refusals_ >= kRefusalsMax || expulsions_ >= kExpulsionsMax || successor_ != NodeId();
  }
  void StartProcess();
  void Launch(bool cut);
  void AwaitSpareId();
  std::optional<server::StartFailure> StartNode(const server::Settings& server);
  server::StartFailure Failed(const server::StartFailure& failure);
  absl::Status StatusOf(const server::StartFailure& failure) const;
  void StopNotJoined(const server::StartFailure& failure);
  void StartServices(server::Settings server);
  void KillProcess();
  void ScheduleDeadline();
  template <typename... Facts, typename... Told>
  void Tell(void (NodeListener::*fact)(const SimNode&, Facts...), const Told&... told) const {
    for (NodeListener* listener : listeners_) {
      (listener->*fact)(*this, told...);
    }
  }
  // The same, but skips the listeners that do not override `fact`, which `callback` names.
  template <typename... Facts, typename... Told>
  void Tell(NodeListener::FrequentCallback callback,
            void (NodeListener::*fact)(const SimNode&, Facts...), const Told&... told) {
    std::vector<NodeListener*>& subscribers = subscribers_[callback];
    for (auto listener = subscribers.begin(); listener != subscribers.end();) {
      ((*listener)->*fact)(*this, told...);
      listener = (*listener)->Ignores(callback) ? subscribers.erase(listener) : listener + 1;
    }
  }

  void StoreLog();
  void ExecuteLog();
  void ReportLog();
  void BeginStateJob();
  void DoStateJob();
  void TellStateJob(const StateWrite* write) const;
  void ReportStateJob();
  void LookAtDiskIfShort();
  void BeginLoad(ValuesWanted wanted);
  void DoLoad(std::uint64_t number);
  void ReportLoad(std::uint64_t number);
  Duration DrawLoadTime();

  // True if `status` is success; false if the power was cut, or the disk was made to fail and the
  // node stops. Throws Violation on an error without a cause.
  bool Stored(const absl::Status& status, const char* what);
  void StopBecause(const absl::Status& status);
  void CountFailedStart(const absl::Status& status, bool cut);
  void EmptyDisk();
  void AlterMemory(kv::Image* image);
  void WriteAsEarlierRelease();
  void SetAltered(bool altered);
  void Diverged(const std::string& why);
  Duration DrawDiskTime(SimTime stalled_until = {});
  void TraceState();
  void LookAtClock();
  void After(Duration delay, EventKind kind, std::uint64_t payload = 0);

  // The files on the simulated disk.
  class Files final : public storage::StoreDisk {
   public:
    Files(storage::NodeStore* store, const sim::Disk& disk) : StoreDisk(store), disk_(disk) {
      LookIntoState();
    }
    DiskSpace Space() const override;

   private:
    const sim::Disk& disk_;
  };

  // A read that went wrong does so once: damage is what is found again.
  static constexpr int kRefusalsMax = 2;
  // Somebody may not notice that a node was removed, and start it again.
  static constexpr int kExpulsionsMax = 2;

  const NodeId id_;
  Settings settings_;
  ReplicaConfig config_;
  server::Settings flags_;
  MachineAddresses addresses_;
  const Incarnation trial_incarnation_;
  Surroundings world_;
  std::vector<NodeListener*> listeners_;
  std::array<std::vector<NodeListener*>, NodeListener::kFrequentCallbacks> subscribers_;
  std::function<void(NodeId, Reply)> replies_;
  std::function<void(NodeId, WatchAnswer)> watchers_;
  Random election_random_;
  Random disk_random_;
  Random crash_random_;
  Random limits_random_;
  Random process_random_;
  Random load_random_;
  Clock clock_;

  Disk disk_;
  Vfs vfs_;
  SimFileSystem file_system_{vfs_};
  std::optional<storage::NodeStore> store_;
  std::optional<Files> files_;  // the same, as the process uses it
  std::optional<Replica> replica_;
  std::unique_ptr<Process> process_;
  std::unique_ptr<SimLauncher> launcher_;
  std::unique_ptr<net::Monitor> repair_turn_;
  std::unique_ptr<server::MemberFileKeeper> member_file_;
  std::unique_ptr<NodeServices> services_;  // while there is a replica
  std::uint32_t life_ = 0;

  int pauses_ = 0;
  bool is_working_ = false;  // the time that its last step costs has not passed yet
  // What came while paused.
  std::vector<std::function<void()>> waiting_;
  bool handles_what_waited_ = false;  // several inputs between two looks at the effects
  bool effects_wait_ = false;         // of inputs that were handled
  std::uint64_t traced_states_ = 0;

  Role role_before_ = Role::kFollower;
  Index commit_before_;
  Instant deadline_ = Instant::Never();
  SimTime deadline_event_ = SimTime::Never();  // the earliest one scheduled
  Instant told_;                               // the replica, last
  bool stepped_back_ = false;  // the clock, since the replica was last told the time

  std::deque<raft::Write> log_queue_;
  std::vector<raft::Write> log_group_;  // being stored; empty if nothing is
  std::deque<storage::StateJob> state_queue_;
  bool state_busy_ = false;                      // with the first of them
  std::optional<kv::Summary> state_summary_;     // of the data after that, if it changes
  storage::StateResult state_result_;            // of the job that is to be reported
  std::map<std::uint64_t, ValuesLoaded> loads_;  // in flight, by number
  std::uint64_t last_load_ = 0;

  CrashPoint crash_point_ = CrashPoint::kNone;
  bool is_stopping_ = false;
  bool crash_is_due_ = false;
  bool stops_by_itself_ = false;  // crash_is_due_, and the process ends without a power cut
  std::string stop_reason_;
  bool has_started_ = false;  // ever, with success
  bool joined_ = true;
  std::optional<std::string> judged_failure_;  // of this start, which listeners know already
  std::uint64_t joins_in_doubt_ = 0;
  bool has_diverged_ = false;  // and has noted that on its disk
  bool repairs_ = false;
  bool may_rejoin_ = false;
  NodeId successor_;
  int expulsions_ = 0;
  int refusals_ = 0;           // of its files since they were last accepted
  bool disk_is_gone_ = false;  // with what it had promised
  bool is_another_ = false;
  Revision trial_revision_;  // of the data that it was tried alone with; 0: it was not
  bool alter_in_start_ = false;
  bool has_altered_data_ = false;
  std::uint64_t cut_in_start_ = 0;
  std::optional<DiskFault> fault_in_start_;
  std::uint64_t cut_in_state_write_ = 0;
  SimTime disk_stalled_until_;
  SimTime state_stalled_until_;
  Duration disk_slower_;
  SimTime disk_busy_until_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_NODE_H_
