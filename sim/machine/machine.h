// A simulated machine: a clock, a disk, two addresses and the process that runs there. It does not know which
// member that process is.

#ifndef LOCKSTEP_SIM_MACHINE_MACHINE_H_
#define LOCKSTEP_SIM_MACHINE_MACHINE_H_

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "core/random.h"
#include "core/replica.h"
#include "net/transport.h"
#include "server/node/base/exit_codes.h"
#include "server/node/membership/launcher.h"
#include "sim/base/causes.h"
#include "sim/base/clock.h"
#include "sim/base/heap.h"
#include "sim/base/probes.h"
#include "sim/base/process.h"
#include "sim/base/scheduler.h"
#include "sim/disk/disk.h"
#include "sim/disk/file_system.h"
#include "sim/disk/vfs.h"
#include "sim/machine/network.h"
#include "sim/machine/node_listener.h"
#include "sim/machine/server_settings.h"
#include "sim/plan/plan.h"
#include "sim/trace/trace.h"
#include "storage/node_store.h"

namespace lockstep::server {
class MemberFileKeeper;
}

namespace lockstep::sim {

class NodeServices;
class RpcNetwork;
struct ServiceLimits;

// The parts of a simulated world that all machines share.
struct MachineContext {
  Scheduler& scheduler;
  Network& network;
  Trace& trace;
  ProbeCounts& probes;  // coverage counters
  Causes& causes;
  RpcNetwork& calls;
};

// Where a planned crash strikes.
enum class CrashPoint : std::uint8_t {
  kNone = 0,
  kBeforeStoring,  // a write to the log waits for the disk
  kAfterStoring,   // it is on the disk, and the replica does not know yet
};

// Generates the latencies of a machine's disk and CPU.
class Latency {
 public:
  static constexpr Duration kPerfectDiskTimeMax = Microseconds(600);
  static constexpr Duration kPerfectThreadSwitch = Microseconds(5);

  Latency(NodeId machine, const Settings& settings, MachineContext world, const Random& random)
      : machine_(machine),
        planned_(settings),
        settings_(settings),
        world_(world),
        random_(random) {}

  Duration DrawLogWrite() { return DrawWrite({}); }
  Duration DrawStateWrite() { return DrawWrite(state_stalled_until_); }
  Duration DrawLoad();
  // Returns the delay from the end of a write until the replica is notified.
  Duration DrawLogReport() { return Microseconds(1 + random_.Between(0, settings_.disk_min_us)); }
  Duration InstallationReportDelay() const { return Microseconds(3 * settings_.load_spread_us); }
  // Returns the time that one thread needs to read or write this many bytes.
  Duration TransferTime(std::uint64_t bytes);
  Duration CpuTime(std::uint64_t units) const {
    return {static_cast<std::int64_t>(units) * settings_.work_unit_ns};
  }
  // Returns the delay from a network thread to the replica's thread, or back. No switch overtakes an earlier one.
  Duration ThreadSwitchDelay(Duration during_faults);
  // The time at which the disk completes its queued work.
  SimTime busy_until() const { return busy_until_; }
  void DropQueuedWork() { busy_until_ = {}; }

  void SlowDown(Duration by) { slower_ = slower_ + by; }
  // No operation that begins before `until` ends before it. StallState() affects only writes to state.db.
  void StallDisk(SimTime until) { stalled_until_ = std::max(stalled_until_, until); }
  void StallState(SimTime until) { state_stalled_until_ = std::max(state_stalled_until_, until); }
  // From now on the disk is fast unless a fault slows it down, and work takes no time.
  void MakePerfect();
  // Gives the disk and the CPU the plan's speeds again.
  void RestoreSpeeds() {
    settings_.disk_bytes_per_second = planned_.disk_bytes_per_second;
    settings_.work_unit_ns = planned_.work_unit_ns;
  }

 private:
  Duration DrawWrite(SimTime stalled_until);
  Duration Occupy(Duration usual, Duration extra);

  const NodeId machine_;
  const Settings planned_;
  Settings settings_;
  MachineContext world_;
  Random random_;
  Duration slower_;
  SimTime stalled_until_;
  SimTime state_stalled_until_;
  SimTime busy_until_;
  SimTime switched_;  // when the last thread switch arrives
  bool is_perfect_ = false;
};

class Machine {
 public:
  // Connects the process to its peers, and supervises it.
  class Owner {
   public:
    virtual ~Owner() = default;
    // Opens the node's files and starts its replica. On success it must have called Serve().
    virtual std::optional<server::StartFailure> StartNode(const server::Settings& settings) = 0;
    // Called before a starting process contacts other machines.
    virtual void BeforeFirstCall() {}
    virtual void Send(raft::Message message) = 0;
    // Called after the effects were carried out, or instead if the replica has diverged. Some fields were moved from.
    virtual void OnEffects(const Effects& effects) = 0;
    // The disk has failed while the process was doing `what`. The process must stop.
    virtual void OnDiskFailure(const absl::Status& status, const char* what) = 0;
  };

  // `machine_number` is the machine's number in the Network. `owner` must outlive this.
  Machine(Owner* owner, NodeId machine_number, const MachineAddresses& initial_addresses,
          const Settings& settings, const ClockError& error, const Random& random,
          MachineContext context);
  ~Machine();
  Machine(const Machine&) = delete;
  Machine& operator=(const Machine&) = delete;

  // Creates a process without tasks. REQUIRES: !has_process().
  void StartProcess();
  // Lets the process run `replica` on `store`, and serve clients and peers after services().Listen(). With
  // `keeps_member_file`, it keeps the member list in its data directory up to date.
  void Serve(const server::Settings& settings, Replica replica, storage::NodeStore store,
             const ServiceLimits& limits, bool keeps_member_file);
  // Unwinds the process's tasks and closes its files. REQUIRES: disk.Crash() or disk.KillProcess() was called.
  void KillProcess();
  // The process stands still while time passes. Pauses nest, and outlast a process.
  void Pause();
  void Resume();
  // To be called after `clock` has changed.
  void ClockChanged();
  void StepWallClock(Duration by);
  // Called when the replica's configuration changes.
  void SetMembership(const raft::Membership& membership);

  bool has_process() const { return process_ != nullptr; }
  bool serves() const { return services_ != nullptr; }
  bool paused() const { return pauses_ > 0; }
  // Whether the process must be killed after the current event. It handles no more input.
  bool must_stop() const { return is_exiting || (has_process() && disk.crashed()); }
  // Counts the processes that have exited, and so identifies the current one.
  std::uint32_t restart_count() const { return restart_count_; }
  Process& process() { return *process_; }
  const Process& process() const { return *process_; }
  // No step has put the wall clock further from the true time than this.
  Duration wall_clock_error_max() const { return wall_clock_error_max_; }
  // The heap of the process. Null if there is none, or the plan does not limit the memory.
  Heap* heap() const { return heap_.get(); }
  server::Launcher& launcher() { return *launcher_; }
  NodeServices& services() { return *services_; }
  const NodeServices& services() const { return *services_; }

  Owner& owner;
  const NodeId number;
  const MachineContext world;
  NodeListeners listeners;
  MachineAddresses addresses;
  server::Settings flags;  // each process starts with these
  Clock clock;
  Latency latency;
  Disk disk;
  Vfs vfs;
  SimFileSystem files{vfs};
  bool is_exiting = false;
  CrashPoint crash_point = CrashPoint::kNone;
  // The power fails at this change of the disk, counted from the next write to state.db. 0: never.
  std::uint64_t cut_in_state_write = 0;
  // If set, it returns the transport through which a standby reaches the other cluster.
  std::function<std::shared_ptr<net::StreamingTransport>(Process&)> remote_transport;

 private:
  const Random process_random_;
  const bool measures_heap_;
  std::uint32_t restart_count_ = 0;
  int pauses_ = 0;
  Duration wall_clock_error_;
  Duration wall_clock_error_max_;
  std::unique_ptr<Heap> heap_;
  std::unique_ptr<Process> process_;
  std::unique_ptr<server::Launcher> launcher_;
  std::unique_ptr<server::MemberFileKeeper> member_file_;
  std::unique_ptr<NodeServices> services_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_MACHINE_H_
