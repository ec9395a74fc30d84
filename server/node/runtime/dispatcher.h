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
#include "core/replica.h"
#include "net/environment.h"
#include "server/node/base/cancel_token.h"
#include "server/node/runtime/response_budget.h"
#include "server/node/runtime/sync_times.h"

namespace lockstep::server {

using RequestBody = decltype(Request::body);

// Why a request got no reply of the replica's.
enum class Unserved : std::uint8_t {
  kQueueFull = 1,   // certainly not done: the queue is full, or the deadline passed in it
  kStopping,        // certainly not done: the node takes no new requests
  kOutcomeUnknown,  // the node stopped while the request was under way
};
using ReplyResult = std::variant<kv::CommandResult, ReadResult, Refusal, MembershipChanged,
                                 LeadershipTransferred, Unserved>;
// Takes an answer on the core thread, or on the caller's if the request is refused at the door. It
// must only hand the answer on: whatever takes time, such as encoding, has its place elsewhere. The
// answer's bytes count for as long as somebody has the hold.
using ReplyCallback = std::function<void(ReplyResult, ResponseBudget::Hold)>;
// Null: the driver has stopped.
using StatusCallback = std::function<void(const Status*)>;

// Takes what clients are told of what they watch.
class WatchSink {
 public:
  virtual ~WatchSink() = default;
  // Called on the core thread. Must not block.
  virtual void Take(std::vector<WatchResponse> answers) = 0;
};

struct AdmissionLimits {
  // Requests that are queued for the core thread, or wait there for capacity. More are refused, unless they are paced.
  std::uint64_t queued_requests_max = 10'000;
  std::uint64_t queued_peer_bytes_max = 256 << 20;
  // In the keys and values of responses that clients do not have yet. Half of it is for large reads, which wait in
  // the replica (core/replica/read_budget.h). All other requests wait for the other half (request_scheduler.h).
  std::uint64_t response_bytes_max = 256 << 20;
  // In the keys and values of queued requests. One is always admitted.
  std::uint64_t queued_request_bytes_max = 64 << 20;
  std::uint64_t large_response_bytes = ResponseBudget::kLarge;
  // The replica's limits. Requests wait, so that it need not refuse them.
  std::uint64_t pending_requests_max = Limits().pending_requests_max;
  std::uint64_t uncommitted_bytes_max = raft::Config().uncommitted_bytes_max;
  // For paced requests. Only very many connections reach these, or closed ones whose requests still wait.
  std::uint64_t paced_requests_max = 200'000;
  std::uint64_t paced_request_bytes_max = 512 << 20;
};

struct AdmissionCounts {
  std::size_t requests = 0;             // that are queued
  std::uint64_t request_bytes = 0;      // in them
  std::uint64_t response_bytes = 0;     // in responses that clients do not have yet
  std::uint64_t responses_refused = 0;  // ever, because too many bytes of others were in flight
  std::uint64_t refused = 0;  // requests, ever, with Unserved::kQueueFull or for their bytes
};

class RequestScheduler;

class Dispatcher {
 public:
  // A client's request. `done` is called exactly once.
  struct ClientRequest {
    RequestBody body;
    Instant deadline;
    ReplyCallback done;
    bool forwards = false;          // Request::forwards
    bool waits_for_leader = false;  // Request::waits_for_leader
    kv::Credentials credentials = {};
    // No client waits for it. Such requests have a queue limit of their own, so that they displace no other.
    bool is_background = false;
    std::uint64_t client = 1;  // ClientOf(); the node itself is one client
    // Its sender has flow control, which holds back further requests while this one waits.
    bool is_paced = false;
    // Once its client has left, a queued request is dropped, a read is stopped, and a lost write is no longer awaited.
    CancelToken cancellation = {};
    // Unless this is 0, the request fails before its deadline if it is stuck for this long, so that its client tries
    // another member: in the queue of a member without a leader, or as Replica::MayBeStuck() says.
    Duration stuck_timeout = {};
    std::size_t bytes = 0;  // set on admission
    Instant since = {};     // when it was queued
  };

  // Whether a caller may run the core thread's work inline. If so, it must hold no lock that a callback,
  // the sender or the observer takes: any of them may be called before it gets control back.
  enum class Execution : std::uint8_t { kEnqueueOnly, kMayRunInline };

  virtual ~Dispatcher();
  Dispatcher(const Dispatcher&) = delete;
  Dispatcher& operator=(const Dispatcher&) = delete;

  // Submits requests, all in one step.
  void Submit(std::vector<ClientRequest> requests, Execution caller = Execution::kEnqueueOnly);
  void Submit(ClientRequest request);
  void Submit(RequestBody body, kv::Credentials credentials, Instant deadline, ReplyCallback done);
  // Block until the reply is there, in place of calling `done`. Not on the core thread.
  ReplyResult Execute(ClientRequest request);
  ReplyResult Execute(RequestBody body, kv::Credentials credentials, Instant deadline);

  // Watch streams (core/watch.h). A stream's responses go to the `sink` of its requests, which must live
  // until EndWatch() was called and the core thread has stopped.
  WatchStreamId NewWatchStream() { return {last_watch_stream_.fetch_add(1) + 1}; }
  void Watch(WatchStreamId stream, WatchRequest request, WatchSink* sink);
  void WatchTaken(WatchStreamId stream, std::uint64_t bytes);
  void EndWatch(WatchStreamId stream);

  // Calls `done` exactly once: with the replica's status on the core thread, in turn with other
  // inputs, or with null if that has stopped. `done` must not block.
  void GetStatus(StatusCallback done);
  // Nullopt if the core thread has stopped, or has not responded within `timeout`. Not on that thread.
  std::optional<Status> GetStatusNow(Duration timeout);

  // Whether a linearizable read succeeds within `timeout`, or fails only for overload. Not on the core thread.
  bool CanRead(Duration timeout);

  // Requests a checkpoint, and calls `done` exactly once: with true on the core thread, when state.db
  // durably holds all that is applied now, or with false if the node stops first. `done` must not block.
  void StoreApplied(std::function<void(bool stored)> done);

  // Stops the node, as when the core thread itself finds corruption in state.db.
  void ReportCorruption(absl::Status error) { Enqueue(Corruption{std::move(error)}); }

  // Reports the free disk space to the replica, which also learns it with each write.
  virtual void PollDiskSpace() = 0;

  AdmissionCounts admission() const;
  // The replica's current term.
  Term term() const { return {term_.load()}; }
  // Whether the replica knows a leader.
  bool has_leader() const { return has_leader_; }
  // Of the data that the replica has applied.
  Revision revision() const { return {revision_.load()}; }
  // Replica::may_require_auth(). It is set before the replies to its changes leave.
  bool auth_is_enabled() const { return auth_is_enabled_; }
  // The owner of the log's disk records them.
  SyncTimes& log_syncs() { return log_syncs_; }

  // ---- What services queue for the core thread, besides requests

  struct StatusQuery {
    StatusCallback done;
  };
  struct StoreQuery {
    std::function<void(bool stored)> done;
    Index applied = {};  // what is to be stored
  };
  struct WatchInput {
    WatchStreamId stream;
    WatchRequest request;
    WatchSink* sink = nullptr;
  };
  struct ConsumedResponses {
    WatchStreamId stream;
    std::uint64_t bytes = 0;
  };
  struct EndedWatch {
    WatchStreamId stream;
  };
  struct Corruption {
    absl::Status error;
  };
  using Control =
      std::variant<StatusQuery, StoreQuery, WatchInput, ConsumedResponses, EndedWatch, Corruption>;

 protected:
  // `environment` must outlive this.
  Dispatcher(const AdmissionLimits& limits, net::Environment* environment);

  // Queue their argument for the core thread, or pass it to Reject() if that has stopped.
  virtual void Enqueue(std::vector<ClientRequest> requests, Execution caller) = 0;
  virtual void Enqueue(Control control) = 0;
  void Reject(ClientRequest& request);
  static void Reject(Control& control);
  void StopAdmitting() { admitting_ = false; }

  // ---- On the core thread

  // What to submit to the replica. Nullopt: the request waits for capacity.
  std::optional<Request> Accept(ClientRequest request, const Replica& replica);
  // Up to `max` waiting requests that are to be submitted now. Refuses those that have expired. To be called after
  // responses, and polled while requests wait: nobody is woken when a client takes a response.
  std::vector<Request> TakeWaiting(Instant now, std::size_t max);
  bool has_waiting_requests() const;
  // The requests to pass to Replica::Cancel(). To be called at next_cancellation(); earlier calls return none.
  std::vector<RequestId> TakeCanceled(const Replica& replica, Instant now);
  Instant next_cancellation() const {
    return has_requests_in_flight() ? next_cancellation_ : Instant::Never();
  }
  // To be called before the replica gets the same input.
  void Accept(const WatchInput& watch) { watch_sinks_[watch.stream] = watch.sink; }
  void Accept(const EndedWatch& ended) { watch_sinks_.erase(ended.stream); }
  // To be followed by Replica::RequestCheckpoint() and CompleteStores().
  void Accept(StoreQuery query, const Replica& replica);
  // To be called whenever the replica's checkpoint may have advanced.
  void CompleteStores(const Replica& replica, Instant now);

  void Respond(Reply reply);
  // For Replica::ResponseTaken(). Nobody is woken for these: poll while the replica awaits them.
  std::vector<RequestId> TakeTakenResponses();
  std::size_t counted_responses() const { return counted_.size(); }
  void Notify(std::vector<WatchResponse> answers);
  // Updates term(), revision() and the other values that any thread may read.
  void Publish(const Replica& replica);

  // Including those that wait.
  bool has_requests_in_flight() const;
  // The replica will not reply any more.
  void AbandonInFlight();

 private:
  // Refuses the request if it returns false.
  bool Admit(ClientRequest& request);
  void Dequeued(const ClientRequest& request);
  // For a request that has waited for capacity in vain.
  void Drop(const ClientRequest& request, ReplyResult reply);
  struct Queued {
    std::atomic<std::size_t> requests = 0;
    std::atomic<std::size_t> bytes = 0;
  };
  Queued& QueuedLike(const ClientRequest& request) {
    return request.is_background ? background_ : request.is_paced ? paced_ : unpaced_;
  }

  const AdmissionLimits limits_;
  net::Environment& environment_;
  SyncTimes log_syncs_{environment_};

  // Owned by the core thread.
  std::unique_ptr<RequestScheduler> scheduler_;
  Instant next_cancellation_;
  std::vector<std::pair<RequestId, std::weak_ptr<void>>> counted_;
  std::map<WatchStreamId, WatchSink*> watch_sinks_;
  std::deque<StoreQuery> store_queries_;  // in the order of what they wait for

  std::atomic<std::uint64_t> last_watch_stream_ = 0;
  std::atomic<std::uint64_t> term_ = 0;
  std::atomic<std::uint64_t> revision_ = 0;
  std::atomic<bool> has_leader_ = false;
  std::atomic<bool> auth_is_enabled_ = true;  // until the replica has told
  std::atomic<bool> admitting_ = true;
  Queued paced_;
  Queued unpaced_;
  Queued background_;
  std::atomic<std::uint64_t> refused_ = 0;
  std::atomic<std::uint64_t> answers_refused_ = 0;
  ResponseBudget large_reads_;
  ResponseBudget other_responses_;
};

// Identifies the connection from this address. Always odd.
std::uint64_t ClientOf(const std::string& peer);
std::uint64_t ClientOf(const std::shared_ptr<const std::string>& peer);

// Whether the replica has replied with this error.
bool HasError(const ReplyResult& reply, kv::CommandError error);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_DISPATCHER_H_
