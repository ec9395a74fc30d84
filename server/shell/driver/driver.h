// The production driver: carries a Replica's effects out on real threads, real disks and the real
// clock, and decides nothing. Without gRPC, so that all of its threads can run under
// ThreadSanitizer.
//
//   any thread ──▶ inbox ──▶ core thread (owns the Replica) ──┬──▶ log thread: commits groups
//                    ▲                                        ├──▶ state thread: checkpoints,
//                    │                                        │    parts of snapshots
//                    │                                        ├──▶ clients' callbacks, which
//                    │                                        │    hand the answers on
//                    │                                        └──▶ PeerSender: messages
//                    └──── "write 17 is durable" ◀── log and state thread
//
// A checkpoint has its own thread and its own file, so that it never stands in the way of a commit.
// The log thread takes all writes that wait and makes one transaction of them.
//
// To wake a thread costs more than a few inputs do. So while the core thread sleeps, a thread that
// brings a few may stand in for it (Mailbox::StandIn()). "On the core thread" includes such a thread:
// there is never more than one at a time.

#ifndef LOCKSTEP_SERVER_SHELL_DRIVER_DRIVER_H_
#define LOCKSTEP_SERVER_SHELL_DRIVER_DRIVER_H_

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <variant>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "core/kv/machine.h"
#include "core/replica.h"
#include "server/node/runtime/answer_bytes.h"
#include "server/shell/os/mailbox.h"
#include "storage/disk.h"
#include "storage/state_jobs.h"

namespace lockstep::server {

using RequestBody = decltype(Request::body);

// Why a request got no reply of the replica's.
enum class Unserved : std::uint8_t {
  kQueueFull = 1,   // certainly not done: too many requests are queued
  kStopping,        // certainly not done: the node takes no new requests
  kOutcomeUnknown,  // the node stopped while the request was under way
};
using ReplyResult = std::variant<kv::CommandResult, ReadResult, Refusal, MembershipChanged,
                                 LeadershipTransferred, Unserved>;
// Takes an answer on the core thread, or on the caller's if the request is refused at the door. It
// must only hand the answer on: whatever takes time, such as encoding, has its place elsewhere. The
// answer's bytes count for as long as somebody has the hold.
using ReplyCallback = std::function<void(ReplyResult, AnswerBytes::Hold)>;
// Null: the driver has stopped.
using StatusCallback = std::function<void(const Status*)>;

// The way to the other members.
class PeerSender {
 public:
  virtual ~PeerSender() = default;
  // Called on the core thread. Must not block; may drop what it has no room for.
  virtual void Send(std::vector<raft::Message> messages) = 0;
  // Called on the core thread, before the messages of that moment: whom to talk to from now on.
  virtual void SetMembership(const raft::Membership& membership) = 0;
};

// Takes what clients are told of what they watch.
class WatchSink {
 public:
  virtual ~WatchSink() = default;
  // Called on the core thread. Must not block.
  virtual void Take(std::vector<WatchAnswer> answers) = 0;
};

// Hears what the driver and its replica do, for logs and metrics. Must not block.
class DriverObserver {
 public:
  virtual ~DriverObserver() = default;
  // On the core thread, after the effects that held the events; `status` is of then.
  virtual void OnEvents(const std::vector<Event>& events, const Status& status) = 0;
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

struct DriverOptions {
  std::uint64_t queued_requests_max = 10'000;
  std::uint64_t queued_peer_bytes_max = 256 << 20;
  // In the keys and values of answers that clients do not have yet: half of it is for large reads,
  // a quarter for large answers to commands, and a quarter for all small ones, so that none of
  // these takes the others' room. What does not fit is refused; but one of each kind is always
  // possible.
  std::uint64_t answers_bytes_max = 256 << 20;
  // In the keys and values of requests that are queued. One is always let in.
  std::uint64_t queued_request_bytes_max = 64 << 20;
};

struct QueueLengths {
  std::size_t inbox = 0;              // inputs for the core thread
  std::size_t requests = 0;           // those of them that are clients' requests
  std::size_t peer_bytes = 0;         // in those of them that are peers' messages
  std::size_t log_writes = 0;         // waiting for log.db
  std::size_t state_jobs = 0;         // waiting for state.db
  std::uint64_t request_bytes = 0;    // in requests
  std::uint64_t answer_bytes = 0;     // in answers that clients do not have yet
  std::uint64_t answers_refused = 0;  // ever, because too many bytes of others were on their way
  std::uint64_t refused = 0;          // requests, ever, because too many were queued
  std::uint64_t peer_dropped = 0;     // messages, ever, because too many bytes were queued
};

class Driver {
 public:
  // The clock of all Instants here: CLOCK_MONOTONIC.
  static Instant Now();

  // Starts the threads. `replica` was started at a Now(); `disk`, `sender` and `observer` must
  // outlive the driver.
  Driver(Replica replica, DriverOptions options, storage::Disk* disk, PeerSender* sender,
         DriverObserver* observer);
  // Stops without waiting for anything but the threads' current work, unless Stop() was called.
  ~Driver();

  Driver(const Driver&) = delete;
  Driver& operator=(const Driver&) = delete;

  // A request of a client, and who gets its answer, exactly once.
  struct ClientRequest {
    RequestBody body;
    Instant deadline;
    ReplyCallback done;
    bool forwards = false;  // Request::forwards
    std::size_t bytes = 0;  // the driver's own
  };

  // Whether a caller may stand in for the core thread. If so, it must hold no lock that a callback,
  // the sender or the observer takes: any of them may be called before it gets control back.
  enum class Caller : std::uint8_t { kOnlyHandsIn, kMayStandIn };

  // Hands in requests, all in one step. Any thread.
  void Submit(std::vector<ClientRequest> requests, Caller caller = Caller::kOnlyHandsIn);
  void Submit(RequestBody body, Instant deadline, ReplyCallback done);

  // Streams of watches (core/watch.h). What is said on a stream goes to the `sink` of its requests, which
  // must live until EndWatch() was called and the driver has stopped. Any thread.
  WatchStreamId NewWatchStream() { return {last_watch_stream_.fetch_add(1) + 1}; }
  void Watch(WatchStreamId stream, WatchRequest request, WatchSink* sink);
  void WatchTaken(WatchStreamId stream, std::uint64_t bytes);
  void EndWatch(WatchStreamId stream);

  // Hands in messages of other members, in one step, but for those for which too much is queued: they
  // are dropped. Any thread.
  void Receive(std::vector<raft::Message> messages, Caller caller = Caller::kOnlyHandsIn);

  // Messages to `peer` were dropped, or the connection that carried them has ended. Any thread.
  void MessagesLost(NodeId peer);

  // Calls `done` exactly once: with the replica's status on the core thread, in turn with other
  // inputs, or with null before this returns. Any thread. `done` must not block.
  void GetStatus(StatusCallback done);

  // Nullopt if the core thread has stopped or did not come to it within `timeout`. Any thread but
  // the driver's own.
  std::optional<Status> GetStatusNow(Duration timeout);

  // Asks for a checkpoint, and calls `done` exactly once: with true on the core thread, when state.db
  // durably holds all that is applied now, or with false when the driver stops before. Any thread. `done`
  // must not block.
  void StoreApplied(std::function<void(bool stored)> done);

  // Tells the replica what room there is on the disk, which it also learns with each write. To be
  // called a few times a second. Any thread.
  void LookAtDisk();

  QueueLengths queues() const;

  // The replica's current term, at most some 50 ms late. Any thread.
  Term term() const { return {term_.load()}; }
  // Of the data that the replica has applied. Any thread.
  Revision revision() const { return {revision_.load()}; }

  // A clean stop: refuses new requests, answers those under way, writes a checkpoint of all that
  // is applied, and ends the threads. Requests that are still unanswered after half of `timeout`
  // are answered "unknown" in the end, and a checkpoint that is not stored by `timeout` is left to
  // the next start. True if everything was done. What the disk is busy with is waited for in any
  // case. Once; not on the driver's threads.
  bool Stop(Duration timeout);
  // REQUIRES: Stop() has returned.
  const Replica& stopped_replica() const { return replica_; }

 private:
  struct PeerMessage {
    raft::Message message;
    std::size_t bytes = 0;
  };
  struct LostMessages {
    NodeId peer;
  };
  struct LogPersisted {
    WriteId id;
    DiskSpace space;
  };
  struct StatusQuery {
    StatusCallback done;
  };
  struct StoreQuery {
    std::function<void(bool stored)> done;
    Index applied = {};  // the driver's own: what is to be stored
  };
  struct WatchInput {
    WatchStreamId stream;
    WatchRequest request;
    WatchSink* sink = nullptr;
  };
  struct TakenAnswers {
    WatchStreamId stream;
    std::uint64_t bytes = 0;
  };
  struct EndedWatch {
    WatchStreamId stream;
  };
  struct Drain {
    Instant answer_until;
    Instant stop_at;
  };
  using Input =
      std::variant<ClientRequest, PeerMessage, LostMessages, LogPersisted, storage::StateResult,
                   DiskSpace, StatusQuery, StoreQuery, Drain, WatchInput, TakenAnswers, EndedWatch>;

  // Whether there is room for a request, which is refused otherwise.
  bool LetIn(ClientRequest& request);
  // Handles the inputs, or queues them. False, and they are left as they were, if the inbox is closed.
  bool HandIn(std::vector<Input>* inputs, Caller caller);

  // The core thread.
  void RunCore();
  void Handle(ClientRequest request);
  void Handle(PeerMessage message);
  void Handle(LostMessages lost);
  void Handle(LogPersisted persisted);
  void Handle(storage::StateResult result);
  void Handle(DiskSpace space);
  void Handle(StatusQuery query);
  void Handle(StoreQuery query);
  void Handle(Drain drain);
  void Handle(WatchInput watch);
  void Handle(TakenAnswers taken);
  void Handle(EndedWatch ended);
  void HandleAll(std::vector<Input> inputs);
  void CarryOut(Effects effects);
  void Tell(std::vector<WatchAnswer> answers);
  void Answer(const ReplyCallback& done, ReplyResult result);
  void AnswerStored();
  void Observe(const std::vector<Event>& events);
  bool Drained();
  void AnswerTheRest();

  void RunLog();
  void RunState();
  void ObserveState(const storage::StateJob& job, const storage::StateResult& result,
                    Duration took);
  void Fail(const absl::Status& status);

  const DriverOptions options_;
  storage::Disk* const disk_;
  PeerSender* const sender_;
  DriverObserver* const observer_;

  // Owned by the core thread.
  Replica replica_;
  absl::flat_hash_map<std::uint64_t, ReplyCallback> pending_;  // by the requests' numbers
  RequestId last_request_;
  absl::flat_hash_map<std::uint64_t, WatchSink*> watch_sinks_;  // by the streams' numbers
  Instant deadline_;
  Instant last_sample_;
  std::size_t state_writes_under_way_ = 0;  // or reported and not handled
  std::deque<StoreQuery> store_queries_;    // that wait, in the order of what they wait for
  std::optional<Drain> drain_;
  bool last_checkpoint_requested_ = false;
  bool drained_ = false;  // read by Stop() once the core thread has ended

  std::atomic<std::uint64_t> last_watch_stream_ = 0;
  std::atomic<std::uint64_t> term_ = 0;
  std::atomic<std::uint64_t> revision_ = 0;
  std::atomic<bool> accepting_ = true;
  std::atomic<bool> abandoned_ = false;  // leave what is queued for the disk
  std::atomic<bool> failed_ = false;
  std::atomic<std::size_t> queued_requests_ = 0;
  std::atomic<std::size_t> queued_request_bytes_ = 0;
  std::atomic<std::size_t> queued_peer_bytes_ = 0;
  std::atomic<std::uint64_t> refused_ = 0;
  std::atomic<std::uint64_t> peer_dropped_ = 0;
  std::atomic<std::uint64_t> answers_refused_ = 0;
  AnswerBytes large_reads_;
  AnswerBytes large_results_;  // of commands
  AnswerBytes small_answers_;

  Mailbox<Input> inbox_;
  Mailbox<raft::Write> log_queue_;
  Mailbox<storage::StateJob> state_queue_;

  bool joined_ = false;
  std::thread core_thread_;
  std::thread log_thread_;
  std::thread state_thread_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_DRIVER_DRIVER_H_
