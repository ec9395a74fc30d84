// Connects the services to the replica: admits requests, and routes responses and watch events back.
//
// It has two sides. Services call the first from any thread. A subclass queues what they submit, and
// ReplicaLoop passes it to the second side on the core thread: the thread that owns the Replica.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_DISPATCHER_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_DISPATCHER_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "core/admission/ledger.h"
#include "core/kv/command/compressed_value.h"
#include "core/replica.h"
#include "net/environment.h"
#include "server/node/base/cancel_token.h"
#include "server/node/runtime/activity_table.h"
#include "server/node/runtime/defragmenter.h"
#include "server/node/runtime/lease_holders.h"
#include "server/node/runtime/polling_task.h"
#include "server/node/runtime/standby_progress.h"
#include "server/node/runtime/sync_times.h"
#include "server/node/runtime/tasks.h"

namespace lockstep::server {

using RequestBody = decltype(Request::body);

// Responses of at least this size are slow to encode. Smaller ones should not wait for them.
inline constexpr std::uint64_t kLargeResponseBytes = 64 << 10;

using ReplyResult = decltype(Reply::result);
// Receives a reply on the core thread, or on the caller's if the request is not admitted. It must leave slow work, such
// as encoding, to another thread. The reply counts against the response budget until the Hold is destroyed.
using ReplyCallback = std::function<void(ReplyResult&&, MemoryHold&&)>;
// Receives the replica's status, or null if the core thread has stopped.
using StatusCallback = std::function<void(const Status*)>;

// Receives watch responses.
class WatchSink {
 public:
  virtual ~WatchSink() = default;
  // Called on the core thread. Must not block.
  virtual void Deliver(std::vector<WatchResponse> responses) = 0;
};

struct AdmissionLimits {
  // Requests that are queued for the core thread, or wait there for capacity. More are refused, unless they are paced:
  // their sender has flow control.
  std::uint64_t queued_requests_max = 10'000;
  std::uint64_t queued_peer_bytes_max = 256 << 20;  // queued Raft messages; more are dropped
  // Key and value bytes in responses that clients have not read. Half is for large reads, which wait in the replica
  // (core/admission/reservations.h). All other requests wait for the other half (request_scheduler.h).
  std::uint64_t response_bytes_max = 256 << 20;
  // Key and value bytes in queued requests. An empty queue admits a request of any size.
  std::uint64_t queued_request_bytes_max = 64 << 20;
  // A read in flight reserves its expected size from response_bytes_max, but at most this much: the replica budgets
  // larger responses itself.
  std::uint64_t large_response_bytes = kLargeResponseBytes;
  // The replica's limits. Requests wait here, so that the replica need not refuse them.
  std::uint64_t pending_requests_max = Limits().pending_requests_max;
  std::uint64_t uncommitted_bytes_max = raft::Config().uncommitted_bytes_max;
  // Limits for paced requests. Only very many connections reach them, or closed ones whose requests still wait.
  std::uint64_t paced_requests_max = 200'000;
  std::uint64_t paced_request_bytes_max = 512 << 20;
  // Values of this size are compressed on the thread that submits them.
  std::uint64_t compressed_bytes_min = kv::kCompressedBytesMin;
  // The replica's limits of a request. If they are set, transactions are also checked and encoded on that thread.
  std::optional<Limits> request_limits = {};
  // The phases of a request that takes this long are sampled several times. 0: no request is slow.
  Duration slow_request = {};
  // Whether clients must get no keys from this member while the cluster has that state. Null: they may.
  std::function<bool(const kv::StandbyState&)> withholds_keys = nullptr;
};

struct AdmissionCounts {
  std::size_t requests = 0;             // currently queued
  std::uint64_t request_bytes = 0;      // in queued requests
  std::uint64_t response_bytes = 0;     // in responses that clients have not read
  std::uint64_t responses_refused = 0;  // total dropped because the response budget was exhausted
  std::uint64_t refused = 0;            // total requests that overflowed the queue or expired in it
};

// What lockstepd has measured about its machine. The fields are those of v1::StatusResponse.
struct HostHealth {
  std::atomic<std::uint32_t> stalled_percent = 0;
  std::atomic<std::int64_t> clock_offset_ns = 0;
};

class RequestScheduler;

class Dispatcher {
 public:
  // A client's request. `done` is called exactly once.
  struct ClientRequest {
    RequestBody body;
    Instant deadline;
    ReplyCallback done = nullptr;
    bool forwards = false;          // a follower forwards the command to the leader
    bool waits_for_leader = false;  // waits out an election instead of failing
    kv::Credentials credentials = {};
    // No client waits for the request. Background requests have their own queue limit, so they displace no others.
    bool is_background = false;
    std::uint64_t client = 1;  // ClientIdOf(); the node itself is one client
    // The sender has flow control, which holds back further requests while this one waits.
    bool is_paced = false;
    // On cancellation, a queued request is dropped, a read is stopped, and a write is no longer awaited if it was lost
    // on its way to the leader.
    CancelToken cancellation = {};
    // If not 0, the request fails once it has been stuck for this long, so that the client tries another member. It is
    // stuck while it is queued on a member without a leader, or while it may be waiting for other members or a disk.
    Duration stuck_timeout = {};
    bool is_buffered = true;  // see Request::is_buffered
    RequestRecord* trace =
        nullptr;           // gets the user and the phases; must live until `done` is called
    Instant arrived = {};  // if set, a request that completes soon after gets no phases
    // Set on admission:
    std::size_t bytes = 0;
    bool returns_values = false;  // it is a write whose response may have values
    Bytes encoded = {};           // see Request::encoded
    Instant queued_at = {};
  };

  // Whether a caller may run the core thread's work inline. If so, it must hold no lock that a callback,
  // the peer transport or the metrics observer takes: any of them may be called before it gets control back.
  enum class Execution : std::uint8_t { kEnqueueOnly, kMayRunInline };

  virtual ~Dispatcher();
  Dispatcher(const Dispatcher&) = delete;
  Dispatcher& operator=(const Dispatcher&) = delete;

  // Queues the requests as one batch. A request that is not admitted fails before this returns.
  void Submit(std::vector<ClientRequest> requests, Execution execution = Execution::kEnqueueOnly);
  void Submit(ClientRequest request);
  void Submit(RequestBody body, kv::Credentials credentials, Instant deadline, ReplyCallback done);
  // Submits `body` with the member's own permissions. The caller need not wait for the reply.
  Promise<ReplyResult> SubmitAsMember(RequestBody body, Instant deadline);
  // These block and return the reply, instead of calling `done`. REQUIRES: not on the core thread.
  ReplyResult Execute(ClientRequest request);
  ReplyResult Execute(RequestBody body, kv::Credentials credentials, Instant deadline);

  // Watch streams (core/watch.h). Responses go to `sink`, which must live until EndWatch() was called and the core
  // thread has stopped. WatchTaken() reports the bytes that the client has read, for flow control.
  WatchStreamId NewWatchStream() { return {last_watch_stream_.fetch_add(1) + 1}; }
  void Watch(WatchStreamId stream, WatchRequest request, WatchSink* sink) {
    Enqueue(WatchInput{stream, std::move(request), sink});
  }
  void WatchTaken(WatchStreamId stream, std::uint64_t bytes) {
    Enqueue(WatchBytesConsumed{stream, bytes});
  }
  void EndWatch(WatchStreamId stream) { Enqueue(EndedWatch{stream}); }
  // See Replica::has_starved_watch().
  bool has_starved_watch() const { return has_starved_watch_; }

  // Calls `done` exactly once: with the replica's status on the core thread, in order with other inputs, or with null
  // if that thread has stopped. `done` must not block.
  void GetStatus(StatusCallback done) { Enqueue(StatusQuery{std::move(done)}); }
  // Calls `step` with the replica on the core thread until it returns false, or a last time with null if that thread
  // stops. Inspections take turns, and each pauses for about `pause` between its steps.
  void Inspect(std::function<bool(const Replica*)> step, Duration pause) {
    Enqueue(Inspection{std::move(step), pause});
  }
  // Blocks for the status. Returns nullopt on timeout or after a stop. REQUIRES: not on the core thread.
  std::optional<Status> GetStatusNow(Duration timeout,
                                     Execution execution = Execution::kEnqueueOnly);

  // Whether a linearizable read succeeds within `timeout`, or fails only for overload. Not on the core thread.
  bool CanRead(Duration timeout);

  // Requests a checkpoint, and calls `done` exactly once: with true on the core thread, when state.db durably holds all
  // that is applied now, or with false if the node stops first. `done` must not block.
  void CheckpointApplied(std::function<void(bool stored)> done) {
    Enqueue(CheckpointQuery{std::move(done)});
  }

  // Erases from the disk what checkpoints have deleted so far.
  void Defragment(DefragmentQuery query) { Enqueue(std::move(query)); }

  // Stops the node, as when the core thread itself finds corruption in state.db.
  void ReportCorruption(absl::Status error) { Enqueue(Corruption{std::move(error)}); }

  // While the member list may not describe this member, requests that need a leader wait: a client that is served may
  // take its endpoints from that list next.
  void SetListed(bool is_listed);
  bool is_listed() const { return is_listed_; }

  // Reports the free disk space to the replica, which also learns it with each write.
  virtual void PollDiskSpace(Execution execution) = 0;

  MemoryLedger& memory() const { return memory_; }
  AdmissionCounts admission() const;
  // Whether unread responses exceed their limit, or leave too little of it for the requests that wait.
  bool lacks_response_memory() const {
    return admission().response_bytes > limits_.response_bytes_max / (has_queue_ ? 2 : 1);
  }
  // The replica's current term.
  Term term() const { return {term_.load()}; }
  // See raft::IdBaseOf().
  std::uint64_t member_id_base() const { return member_id_base_; }
  // The cluster ID of etcd's API, if that is the origin (StandbyLink.reports_origin), or else 0.
  std::uint64_t reported_origin() const { return reported_origin_; }
  // Whether the replica knows a leader.
  bool has_leader() const { return has_leader_; }
  // How long the replica has known no leader; zero if it knows one.
  Duration TimeWithoutLeader() const;
  // The revision that the replica has applied.
  Revision revision() const { return {revision_.load()}; }
  std::uint64_t value_file_bytes() const { return value_file_bytes_; }
  // False only if authentication is disabled, and replaying the log after a restart cannot enable it. It is updated
  // before the reply to the change is sent.
  bool auth_is_enabled() const { return auth_is_enabled_; }
  // See AdmissionLimits::withholds_keys. It is updated before any response, and a client's response with keys is dropped.
  bool withholds_keys() const { return withholds_keys_; }
  // Recent sync durations, which the log's writer records.
  SyncTimes& log_syncs() { return log_syncs_; }
  ActivityTable& activity() { return activity_; }
  LeaseHolders& lease_holders() { return lease_holders_; }
  HostHealth& host_health() { return host_health_; }
  // Signals that the replica's status may have changed, other than by a heartbeat. It is repeated while entries or
  // checkpoints are in flight, since the status then also depends on the time.
  ChangeSignal& changes() { return changes_; }
  // The term in which this node leads a cluster whose standby state was ever set; otherwise 0.
  Term standby_term() const { return {standby_term_.load()}; }
  // Signals that standby_term() has changed, or the standby state during that term.
  ChangeSignal& standby_changes() { return standby_changes_; }
  StandbyProgress& standby_progress() { return standby_progress_; }

  // ---- Control inputs that services queue for the core thread

  struct StatusQuery {
    StatusCallback done;
    Execution execution = Execution::kEnqueueOnly;
  };
  struct Inspection {
    std::function<bool(const Replica*)> step;
    Duration pause;
  };
  struct CheckpointQuery {
    std::function<void(bool stored)> done;
    Index applied = {};  // the checkpoint must reach this index
  };
  struct WatchInput {
    WatchStreamId stream;
    WatchRequest request;
    WatchSink* sink = nullptr;
  };
  // The client of a watch stream has read this many bytes.
  struct WatchBytesConsumed {
    WatchStreamId stream;
    std::uint64_t bytes = 0;
  };
  struct EndedWatch {
    WatchStreamId stream;
  };
  struct Corruption {
    absl::Status error;
  };
  using Control = std::variant<StatusQuery, Inspection, CheckpointQuery, WatchInput,
                               WatchBytesConsumed, EndedWatch, Corruption, DefragmentQuery>;

 protected:
  // `environment` must outlive this, and `memory` all calls.
  Dispatcher(const AdmissionLimits& limits, net::Environment* environment, MemoryLedger* memory);

  // These queue their argument for the core thread, or pass it to Reject() if that thread has stopped.
  virtual void Enqueue(std::vector<ClientRequest> requests, Execution execution) = 0;
  virtual void Enqueue(Control control) = 0;
  void Reject(ClientRequest& request);
  static void Reject(Control& control);
  void StopAdmitting() { admitting_ = false; }

  // ---- On the core thread

  // Returns the request to submit to the replica, or nullopt if it must wait for capacity.
  std::optional<Request> Accept(ClientRequest&& request, const Replica& replica);
  // Returns up to `max` waiting requests to submit now, and fails the expired ones. Call it after responses, and poll
  // it while requests wait: a client that reads a response does not wake the core thread.
  std::vector<Request> TakeWaiting(Instant now, std::size_t max);
  bool has_waiting_requests() const;
  // Returns the requests to pass to Replica::Cancel(). Returns none before next_cancellation().
  std::vector<RequestId> TakeCanceled(const Replica& replica, Instant now);
  Instant next_cancellation() const {
    return has_requests_in_flight() ? next_cancellation_ : Instant::Never();
  }
  // Call these before the replica gets the same input.
  void Accept(const WatchInput& watch) { watch_sinks_[watch.stream] = watch.sink; }
  void Accept(const EndedWatch& ended) { watch_sinks_.erase(ended.stream); }
  // Call Replica::RequestCheckpoint() and CompleteCheckpointQueries() afterwards.
  void Accept(CheckpointQuery query, const Replica& replica);
  // Call this whenever the replica's checkpoint may have advanced.
  void CompleteCheckpointQueries(const Replica& replica, Instant now);

  void Accept(Inspection inspection) { inspections_.push_back(std::move(inspection)); }
  // Runs one step, if next_inspection() has come.
  void ContinueInspections(const Replica& replica);
  Instant next_inspection() const {
    return inspections_.empty() ? Instant::Never() : next_inspection_;
  }

  Defragmenter& defragmenter() { return defragmenter_; }
  const Defragmenter& defragmenter() const { return defragmenter_; }

  // Updates the traces of the requests in flight. Call it before new inputs, which end the current phases.
  void SamplePhases(const Replica& replica, Instant now);
  void Respond(Reply&& reply, Instant now);
  // Returns the large reads that clients have consumed, for Replica::ResponseTaken(). Poll while the replica waits.
  std::vector<RequestId> TakeConsumedReads();
  // Returns the number of large reads that TakeConsumedReads() has yet to return.
  std::size_t unread_large_reads() const { return unread_large_reads_.size(); }
  void Notify(std::vector<WatchResponse> responses);
  // Updates term(), revision() and the other values that any thread may read.
  void Publish(const Replica& replica);
  void Publish(const DiskSpace& space) { value_file_bytes_ = space.value_file_bytes; }

  // Includes requests that wait for capacity.
  bool has_requests_in_flight() const;
  // Fails all pending requests and checkpoint queries, once the replica has stopped.
  void AbandonInFlight();

 private:
  // Counts the request as queued, or fails it and returns false.
  bool Admit(ClientRequest& request);
  // Does the work on a transaction that needs no replica, which spares the core thread.
  void Prepare(ClientRequest& request) const;
  void RemoveFromQueueSize(const ClientRequest& request);
  // Fails a request that was waiting for capacity.
  void FailWaiting(const ClientRequest& request, ReplyResult reply);
  struct QueueSize {
    std::atomic<std::size_t> requests = 0;
    std::atomic<std::size_t> bytes = 0;
  };
  QueueSize& QueueSizeOf(const ClientRequest& request) {
    return request.is_background ? background_ : request.is_paced ? paced_ : unpaced_;
  }

  const AdmissionLimits limits_;
  net::Environment& environment_;
  MemoryLedger& memory_;
  SyncTimes log_syncs_{environment_};
  ActivityTable activity_{environment_};
  LeaseHolders lease_holders_{environment_};
  HostHealth host_health_;
  ChangeSignal changes_{environment_};
  ChangeSignal standby_changes_{environment_};
  StandbyProgress standby_progress_{environment_};

  // Owned by the core thread.
  std::unique_ptr<RequestScheduler> scheduler_;
  std::vector<ClientRequest> held_;  // until is_listed()
  Instant next_cancellation_;
  std::deque<Inspection> inspections_;
  Instant next_inspection_;
  std::vector<std::pair<RequestId, std::weak_ptr<void>>>
      unread_large_reads_;  // large reads; expire when read
  std::map<WatchStreamId, WatchSink*> watch_sinks_;
  std::deque<CheckpointQuery> checkpoint_queries_;  // by ascending index
  Defragmenter defragmenter_;
  std::uint64_t standby_version_ = 0;            // at the last Publish()
  std::uint64_t published_standby_version_ = 0;  // likewise, also at a follower

  std::atomic<std::uint64_t> last_watch_stream_ = 0;
  std::atomic<std::uint64_t> term_ = 0;
  std::atomic<std::uint64_t> standby_term_ = 0;
  std::atomic<std::uint64_t> revision_ = 0;
  std::atomic<std::uint64_t> value_file_bytes_ = 0;
  std::atomic<std::uint64_t> member_id_base_ = 0;
  std::atomic<std::uint64_t> reported_origin_ = 0;
  std::atomic<bool> is_listed_ = true;
  std::atomic<bool> has_leader_ = false;
  std::atomic<Instant> leaderless_since_ = Instant::Never();
  std::atomic<bool> auth_is_enabled_ = true;  // assumed until the first Publish()
  std::atomic<bool> has_starved_watch_ = false;
  std::atomic<bool> withholds_keys_ = false;
  std::atomic<bool> admitting_ = true;
  QueueSize paced_;
  QueueSize unpaced_;
  QueueSize background_;
  std::atomic<std::uint64_t> refused_ = 0;
  std::atomic<std::uint64_t> responses_refused_ = 0;
  std::atomic<bool> has_queue_ = false;  // requests wait in the scheduler
  MemoryMeter large_reads_;              // the replica has reserved these
  MemoryMeter other_responses_{&memory_.meter(MemoryAccount::kSmallResponses)};
};

// Returns an ID for the connection from `peer`. It is always odd: the scheduler uses the lowest bit to mark reads.
std::uint64_t ClientIdOf(const std::string& peer);

// Whether the replica has replied with this error.
bool HasError(const ReplyResult& reply, Reason error);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_DISPATCHER_H_
