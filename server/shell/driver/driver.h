// The production driver: carries out a Replica's effects on real threads, disks and the real clock, and decides
// nothing. It does not use gRPC, so that all of its threads can run under ThreadSanitizer.
//
//   any thread ──▶ inbox ──▶ core thread (owns the Replica) ──┬──▶ log thread: group commit
//                    ▲                                        ├──▶ state thread: checkpoints,
//                    │                                        │    snapshot chunks
//                    │                                        ├──▶ load thread: values
//                    │                                        ├──▶ clients' callbacks, which
//                    │                                        │    queue the responses
//                    │                                        └──▶ PeerSender: messages
//                    └──── "write 17 is durable" ◀── log, state and load thread
//
// Checkpoints have their own thread and file, so they never delay a commit.
// The log thread persists all pending writes together (group commit). The load threads read from state.db the keys'
// values that are not in memory.
//
// Waking a thread costs more than handling a few inputs. So while the core thread sleeps, a producer may handle its
// inputs inline (Mailbox::TryRunInline()). "On the core thread" includes such a producer: only one runs at a time.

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

// Sends Raft messages to the other members.
class PeerSender {
 public:
  virtual ~PeerSender() = default;
  // Called on the core thread. Must not block; may drop messages if its queue is full.
  virtual void Send(std::vector<raft::Message> messages) = 0;
  // Called on the core thread when the membership changes, before the messages of the same effects are sent.
  virtual void SetMembership(const raft::Membership& membership) = 0;
};

// Receives the events of the driver and its replica, for logs and metrics. Must not block.
class DriverObserver {
 public:
  virtual ~DriverObserver() = default;
  // Called on the core thread, after the effects that contained the events, with the status at that time.
  virtual void OnEvents(const std::vector<Event>& events, const Status& status) = 0;
  // Called on the core thread with the records for the audit log, if there is one.
  virtual void OnAudit(const std::vector<kv::AuditRecord>& /*records*/) {}
  // Called on the core thread about twenty times a second while it is busy.
  virtual void OnSample(const Status& status) = 0;
  // Called on the log thread once a group of writes is durable.
  virtual void OnLogSync(Duration took, std::size_t writes, std::size_t entries) = 0;
  // Called on the state thread.
  virtual void OnCheckpoint(Duration took) = 0;
  virtual void OnInstallation(Duration took) = 0;                    // a snapshot's last chunk
  virtual void OnChunkStored(Duration took, std::size_t bytes) = 0;  // any other chunk
  virtual void OnChunkRead(Duration took, std::size_t bytes) = 0;
  // Called on the thread that saw the error. The driver accepts no more input; its owner must stop it.
  virtual void OnDiskFailure(const absl::Status& status) = 0;
  // Called on the core thread when this node was removed from the cluster. It continues as an ignored follower; its
  // owner must stop it.
  virtual void OnExpelled(const std::string& why) = 0;
  // Called on the core thread when the replica's data differs from its peers'. The replica halts; its owner must stop
  // it, and never restart it with these files.
  virtual void OnDiverged(const std::string& why) = 0;
};

struct QueueLengths : AdmissionCounts {
  std::size_t inbox = 0;           // inputs for the core thread
  std::size_t peer_bytes = 0;      // the size of the peer messages among them
  std::size_t log_writes = 0;      // queued for the log thread
  std::size_t state_jobs = 0;      // queued for the state thread
  std::uint64_t peer_dropped = 0;  // total messages dropped because the queue was full
};

class Driver final : public ReplicaLoop {
 public:
  // The clock of all Instants here: CLOCK_MONOTONIC.
  static Instant Now();

  // Starts the threads. `replica` must use the clock of Now(). `disk`, `sender` and `observer` must outlive the driver.
  Driver(Replica replica, const AdmissionLimits& limits, storage::Disk* disk, PeerSender* sender,
         DriverObserver* observer);
  // Stops without waiting for anything but the threads' current work, unless Stop() was called.
  ~Driver() override;

  // Delivers peer messages as one batch, dropping those beyond queued_peer_bytes_max. Thread-safe.
  void Receive(std::vector<raft::Message> messages, Execution execution = Execution::kEnqueueOnly);

  // Reports that messages to `peer` were dropped, or that their connection broke. Thread-safe.
  void MessagesLost(NodeId peer);
  // Reports that `peer` refused a connection, so its process is probably down. Thread-safe.
  void ConnectionRefused(NodeId peer);

  void PollDiskSpace(Execution execution) override;

  QueueLengths queues() const;

  // Stops gracefully: refuses new requests, completes those in flight, checkpoints the applied state, and joins the
  // threads. Requests still in flight after half of `timeout` finally get the outcome "unknown". A checkpoint that is
  // not stored by `timeout` is left to the next start. Always waits for disk operations in progress. Returns whether
  // everything was completed. Call it once, and not on the driver's threads.
  bool Stop(Duration timeout);
  // replica() may be called once Stop() has returned.

 private:
  void Enqueue(std::vector<ClientRequest> requests, Execution execution) override;
  void Enqueue(Control control) override;
  // Handles the inputs inline, or queues them. Returns false, leaving them intact, if the inbox is closed.
  bool Deliver(std::vector<Input>* inputs, Execution execution);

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
  void RunLoads(std::size_t loader);  // `loader` is an index into load_queues_
  void ObserveState(const storage::StateJob& job, const storage::StateResult& result,
                    Duration took);
  void Fail(const absl::Status& status) override;  // any thread

  const std::uint64_t queued_peer_bytes_max_;
  storage::Disk* const disk_;
  PeerSender* const sender_;
  DriverObserver* const observer_;

  // Owned by the core thread.
  Instant last_sample_;
  std::uint64_t sampled_changes_ = 0;  // changes().count() at that time

  std::atomic<bool> abandoned_ = false;  // skip the queued disk jobs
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
