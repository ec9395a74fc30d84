// The production driver: carries a Replica's effects out on real threads, real disks and the real
// clock, and decides nothing. Without gRPC, so that all of its threads can run under
// ThreadSanitizer.
//
//   any thread ──▶ inbox ──▶ core thread (owns the Replica) ──┬──▶ log thread: commits groups
//                    ▲                                        ├──▶ state thread: checkpoints,
//                    │                                        │    parts of snapshots
//                    │                                        ├──▶ load thread: values
//                    │                                        ├──▶ clients' callbacks, which
//                    │                                        │    hand the answers on
//                    │                                        └──▶ PeerSender: messages
//                    └──── "write 17 is durable" ◀── log, state and load thread
//
// A checkpoint has its own thread and its own file, so that it never stands in the way of a commit.
// The log thread takes all writes that wait and makes one transaction of them.
//
// To wake a thread costs more than a few inputs do. So while the core thread sleeps, a thread that
// brings a few may stand in for it (Mailbox::TryRunInline()). "On the core thread" includes such a thread:
// there is never more than one at a time.

#ifndef LOCKSTEP_SERVER_SHELL_DRIVER_DRIVER_H_
#define LOCKSTEP_SERVER_SHELL_DRIVER_DRIVER_H_

#include <array>
#include <atomic>
#include <cstdint>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "core/kv/machine/machine.h"
#include "core/replica.h"
#include "server/node/runtime/replica_loop.h"
#include "server/shell/os/mailbox.h"
#include "storage/disk.h"
#include "storage/state/state_jobs.h"
#include "storage/state/state_store.h"

namespace lockstep::server {

// The way to the other members.
class PeerSender {
 public:
  virtual ~PeerSender() = default;
  // Called on the core thread. Must not block; may drop what it has no room for.
  virtual void Send(std::vector<raft::Message> messages) = 0;
  // Called on the core thread, before the messages of that moment: whom to talk to from now on.
  virtual void SetMembership(const raft::Membership& membership) = 0;
};

// Hears what the driver and its replica do, for logs and metrics. Must not block.
class DriverObserver {
 public:
  virtual ~DriverObserver() = default;
  // On the core thread, after the effects that held the events; `status` is of then.
  virtual void OnEvents(const std::vector<Event>& events, const Status& status) = 0;
  // On the core thread, with ReplicaConfig::audits.
  virtual void OnAudit(const std::vector<kv::AuditRecord>& /*records*/) {}
  // On the core thread, while it is busy, some twenty times a second.
  virtual void OnSample(const Status& status) = 0;
  // On the log thread: one transaction with so many writes and entries is durable.
  virtual void OnLogSync(Duration took, std::size_t writes, std::size_t entries) = 0;
  // On the state thread.
  virtual void OnCheckpoint(Duration took) = 0;
  virtual void OnInstallation(Duration took) = 0;  // of a snapshot, when its last part is here
  virtual void OnPartStored(Duration took, std::size_t bytes) = 0;  // any other part
  virtual void OnPartRead(Duration took, std::size_t bytes) = 0;
  // On the thread where the disk failed. The node takes nothing any more; its owner must end it.
  virtual void OnDiskFailure(const absl::Status& status) = 0;
  // On the core thread: this node is no member any more. It goes on as a follower that nobody
  // hears; its owner must stop it.
  virtual void OnExpelled(const std::string& why) = 0;
  // On the core thread: the replica's data is not that of the others. It does nothing any more; its
  // owner must stop it, and not start it again with these files.
  virtual void OnDiverged(const std::string& why) = 0;
};

struct QueueLengths : AdmissionCounts {
  std::size_t inbox = 0;           // inputs for the core thread
  std::size_t peer_bytes = 0;      // in those of them that are peers' messages
  std::size_t log_writes = 0;      // waiting for log.db
  std::size_t state_jobs = 0;      // waiting for state.db
  std::uint64_t peer_dropped = 0;  // messages, ever, because too many bytes were queued
};

class Driver final : public ReplicaLoop {
 public:
  // The clock of all Instants here: CLOCK_MONOTONIC.
  static Instant Now();

  // Starts the threads. `replica` was started at a Now(); `disk`, `sender` and `observer` must
  // outlive the driver.
  Driver(Replica replica, const AdmissionLimits& limits, storage::Disk* disk, PeerSender* sender,
         DriverObserver* observer);
  // Stops without waiting for anything but the threads' current work, unless Stop() was called.
  ~Driver() override;

  // Hands in messages of other members, in one step, but for those for which too much is queued: they
  // are dropped. Any thread.
  void Receive(std::vector<raft::Message> messages, Execution caller = Execution::kEnqueueOnly);

  // Messages to `peer` were dropped, or the connection that carried them has ended. Any thread.
  void MessagesLost(NodeId peer);
  // Any thread.
  void ConnectionRefused(NodeId peer);

  void PollDiskSpace() override;

  QueueLengths queues() const;

  // A clean stop: refuses new requests, answers those under way, writes a checkpoint of all that
  // is applied, and ends the threads. Requests that are still unanswered after half of `timeout`
  // are answered "unknown" in the end, and a checkpoint that is not stored by `timeout` is left to
  // the next start. True if everything was done. What the disk is busy with is waited for in any
  // case. Once; not on the driver's threads.
  bool Stop(Duration timeout);
  // replica() may be called once Stop() has returned.

 private:
  void Enqueue(std::vector<ClientRequest> requests, Execution caller) override;
  void Enqueue(Control control) override;
  // Handles the inputs, or queues them. False, and they are left as they were, if the inbox is closed.
  bool Deliver(std::vector<Input>* inputs, Execution caller);

  // The core thread.
  void RunCore();
  void HandleBatch(std::vector<Input> inputs);
  void CarryOut(Effects& effects) override;
  void Observe(const std::vector<Event>& events);
  Instant LocalTime() const override { return Now(); }
  void SaveLog(raft::Write write) override { log_queue_.Put(std::move(write)); }
  void QueueStateJob(storage::StateJob job) override { state_queue_.Put(std::move(job)); }
  void LoadValues(std::vector<ValuesWanted> wanted) override;
  void SetMembership(const raft::Membership& membership) override;
  void Send(std::vector<raft::Message> messages) override;
  void RespondAll(std::vector<Reply> replies, std::vector<WatchResponse> events) override;

  void RunLog();
  void RunState();
  void RunLoads(std::size_t loader);
  void ObserveState(const storage::StateJob& job, const storage::StateResult& result,
                    Duration took);
  void Fail(const absl::Status& status) override;  // any thread

  const std::uint64_t queued_peer_bytes_max_;
  storage::Disk* const disk_;
  PeerSender* const sender_;
  DriverObserver* const observer_;

  Instant last_sample_;  // owned by the core thread

  std::atomic<bool> abandoned_ = false;  // leave what is queued for the disk
  std::atomic<bool> failed_ = false;
  std::atomic<std::size_t> queued_peer_bytes_ = 0;
  std::atomic<std::uint64_t> peer_dropped_ = 0;

  Mailbox<Input> inbox_;
  Mailbox<raft::Write> log_queue_;
  Mailbox<storage::StateJob> state_queue_;
  std::array<Mailbox<ValuesWanted>, storage::kLoaders> load_queues_;
  std::size_t next_loader_ = 0;  // owned by the core thread

  bool joined_ = false;
  std::thread core_thread_;
  std::thread log_thread_;
  std::thread state_thread_;
  std::vector<std::thread> load_threads_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_DRIVER_DRIVER_H_
