// What services call, from any thread, to reach the replica. A subclass queues what they submit, and ReplicaLoop takes
// it from there on the core thread: the thread that owns the Replica.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_DISPATCHER_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_DISPATCHER_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "core/admission/ledger.h"
#include "core/replica.h"
#include "net/environment.h"
#include "server/node/runtime/activity_table.h"
#include "server/node/runtime/client_request.h"
#include "server/node/runtime/defragmenter.h"
#include "server/node/runtime/inbox_limits.h"
#include "server/node/runtime/lease_holders.h"
#include "server/node/runtime/published_state.h"
#include "server/node/runtime/standby_progress.h"
#include "server/node/runtime/sync_times.h"
#include "server/node/runtime/tasks.h"

namespace lockstep::server {

// Receives the replica's status, or null if the core thread has stopped.
using StatusCallback = std::function<void(const Status*)>;

// Receives watch responses.
class WatchSink {
 public:
  virtual ~WatchSink() = default;
  // Called on the core thread. Must not block.
  virtual void Deliver(std::vector<WatchResponse> responses) = 0;
};

// What lockstepd has measured about its machine. The fields are those of v1::StatusResponse.
struct HostHealth {
  std::atomic<std::uint32_t> stalled_percent = 0;
  std::atomic<std::int64_t> clock_offset_ns = 0;
};

class Dispatcher : public PublishedState {
 public:
  using ClientRequest = server::ClientRequest;

  // Whether a caller may run the core thread's work inline. If so, it must hold no lock that a callback,
  // the peer transport or the metrics observer takes: any of them may be called before it gets control back.
  enum class Execution : std::uint8_t { kEnqueueOnly, kMayRunInline };

  virtual ~Dispatcher() = default;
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
    return unread_response_bytes() >
           limits_.response_bytes_max / (awaits_taken_responses() ? 2 : 1);
  }
  // Recent sync durations, which the log's writer records.
  SyncTimes& log_syncs() { return log_syncs_; }
  ActivityTable& activity() { return activity_; }
  LeaseHolders& lease_holders() { return lease_holders_; }
  HostHealth& host_health() { return host_health_; }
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

  InboxLimits& inbox_limits() { return inbox_limits_; }
  MemoryMeter& large_responses() { return large_responses_; }

 private:
  // Does the work on a transaction that needs no replica, which spares the core thread.
  void Prepare(ClientRequest& request) const;
  std::uint64_t unread_response_bytes() const {
    return large_responses_.charged_bytes() + memory_.used(MemoryAccount::kSmallResponses);
  }

  const AdmissionLimits limits_;
  MemoryLedger& memory_;
  InboxLimits inbox_limits_{limits_};
  MemoryMeter large_responses_;  // the replica has reserved these
  SyncTimes log_syncs_{environment()};
  ActivityTable activity_{environment()};
  LeaseHolders lease_holders_{environment()};
  HostHealth host_health_;
  StandbyProgress standby_progress_{environment()};
  std::atomic<std::uint64_t> last_watch_stream_ = 0;
  std::atomic<bool> is_listed_ = true;
  std::atomic<bool> admitting_ = true;
};

// Returns an ID for the connection from `peer`. It is never 0.
std::uint64_t ClientIdOf(const std::string& peer);

// Whether the replica has replied with this error.
bool HasError(const ReplyResult& reply, Reason error);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_DISPATCHER_H_
