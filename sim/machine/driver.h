// Simulates server::Driver: the inbox and the threads around the ReplicaLoop. It reports each step to the machine's
// listeners.

#ifndef LOCKSTEP_SIM_MACHINE_DRIVER_H_
#define LOCKSTEP_SIM_MACHINE_DRIVER_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <vector>

#include "server/node/runtime/replica_loop.h"
#include "sim/machine/machine.h"
#include "storage/node_store.h"
#include "storage/store_disk.h"

namespace lockstep::sim {

class SimDriver final : public server::ReplicaLoop {
 public:
  // `thread_switch` is the time from a network thread to the core thread. `machine` must outlive this.
  SimDriver(Machine& machine, Replica replica, storage::NodeStore store,
            const server::AdmissionLimits& limits, Duration thread_switch,
            std::uint64_t value_file_bytes_min);

  // Queues `input`, and calls Run().
  void Deliver(Input input);
  // Handles all that is queued or due, unless the core thread is paused, busy or stopped.
  void Run();
  void ScheduleTimer();
  void PollDiskSpace(Execution execution) override;
  // lockstepd measures the free space after each write. This does so only if the disk, a quota or the memory sets a limit.
  void PollDiskSpaceIfLow();
  // Stops admitting requests, drains for at most `timeout`, and calls `done` with whether the drain completed.
  void Stop(Duration timeout, std::function<void(bool)> done);
  // Fails all requests. No input is handled afterwards.
  void Abandon();
  std::shared_ptr<void> PinValueFiles() { return store_.state().PinValueFiles(); }
  void ClockSteppedBack() { clock_stepped_back_ = true; }

  Instant LocalTime() const override { return machine_.clock.Read(machine_.world.scheduler.now()); }
  const server::AdmissionLimits& limits() const { return admission_limits_; }
  // Whether a log write is in progress, or not yet reported to the replica.
  bool stores_log() const { return !log_group_.empty() || log_reports_in_flight_ > 0; }
  std::size_t loads_in_flight() const { return loads_in_flight_; }
  // Returns the next unfinished write to state.db, or null.
  const StateWrite* storing_state() const;
  // Whether a job is queued that reads a snapshot chunk or closes a snapshot view.
  bool reads_chunks() const;
  // Whether handled inputs have effects that were not taken yet. The next two return the state before those inputs.
  bool has_pending_effects() const { return has_pending_effects_; }
  Role role_before() const { return role_before_; }
  Index commit_before() const { return commit_before_; }
  // Whether the request that arrives at the replica has waited for admission.
  bool has_request_waited() const { return has_request_waited_; }
  // Whether the replica would serve a read from its lease now. False if it cannot know that its clock has stepped back.
  bool HoldsLease() const;

 private:
  class Files final : public storage::StoreDisk {
   public:
    Files(storage::NodeStore* store, const sim::Disk& disk, std::uint64_t value_file_bytes_min)
        : StoreDisk(store, value_file_bytes_min), disk_(disk) {
      MeasureStateFile();
    }
    DiskSpace Space() const override;

   private:
    const sim::Disk& disk_;
  };

  // These pass inputs to the replica's loop. `caller` would permit running it inline, and is ignored.
  void Enqueue(std::vector<ClientRequest> requests, Execution caller) override;
  void Enqueue(Control control) override;
  void SwitchThreads(std::vector<Input> inputs);

  void Feed(ReplicaInput& input) override;
  void BeforeFeeding(const ReplicaInput& input);
  bool MayBatchMore() const;
  void CarryOut(Effects& effects) override;
  void TraceState();
  void SetMembership(const raft::Membership& membership) override;
  void Send(std::vector<raft::Message> messages) override;
  void RespondAll(std::vector<Reply> replies, std::vector<WatchResponse> events) override;
  void Fail(const absl::Status& status) override { Succeeded(status, "reading data"); }

  void SaveLog(raft::Write write) override;
  void BeginLogGroup();
  void WriteLogGroup();
  void QueueStateJob(storage::StateJob job) override;
  void BeginStateJob();
  void ReportDiskJob(const char* job, const Counters& before);
  // `summary` is state.db's metadata after the job, or nullopt if the job changes no data.
  void DoStateJob(const std::optional<kv::Summary>& summary);
  void LoadValues(std::vector<ValuesWanted> wanted) override;
  // `loader` is the index of a simulated thread that reads values from state.db.
  void Load(ValuesWanted wanted, std::size_t loader);
  // The time for what the disk has read and written since its counters totaled `bytes_before`.
  Duration TransferTimeSince(std::uint64_t bytes_before) const;
  // Returns status.ok(). Reports an error to the machine's owner, unless the power was cut.
  bool Succeeded(const absl::Status& status, const char* what);

  Machine& machine_;
  NodeListeners& listeners_;
  const server::AdmissionLimits admission_limits_;
  const Duration thread_switch_;
  storage::NodeStore store_;
  Files files_;

  std::deque<std::vector<Input>> switching_;  // in transit from other threads
  std::vector<Input> inbox_;
  bool is_busy_ = false;     // in Run()
  bool is_working_ = false;  // the CPU time of the last step has not elapsed
  bool is_stopped_ = false;
  bool is_batch_ = false;  // several inputs may share their effects
  bool has_request_waited_ = false;
  bool has_pending_effects_ = false;
  Role role_before_ = Role::kFollower;
  Index commit_before_;
  std::uint64_t steps_ = 0;
  SimTime timer_ = SimTime::Never();  // the earliest one that is scheduled
  Instant last_input_at_;             // the local time of the replica's last input
  bool clock_stepped_back_ = false;   // since last_input_at_
  std::function<void(bool)> on_drained_;

  std::vector<raft::Write> log_queue_;
  std::vector<raft::Write> log_group_;         // being written
  std::deque<storage::StateJob> state_queue_;  // the first is in progress
  std::size_t log_reports_in_flight_ = 0;
  std::size_t loads_in_flight_ = 0;
  std::size_t loads_ = 0;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_DRIVER_H_
