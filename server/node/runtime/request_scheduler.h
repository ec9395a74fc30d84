// Decides when each request goes to the replica. Requests wait for capacity, and clients take turns.
//
// A client has two lanes, for reads and for commands, each served in order. A lane gets at most a quarter of the
// requests in flight, and a quarter of the memory for responses. A response's size is unknown until the request is
// executed, so a request reserves what its lane's recent responses took. A lane that uses no memory may start
// one request while the ledger has any: clients that do not take their responses cannot stop others.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_REQUEST_SCHEDULER_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_REQUEST_SCHEDULER_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <list>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "core/admission/ledger.h"
#include "core/request.h"
#include "server/node/runtime/dispatcher.h"

namespace lockstep::server {

// Used only on the thread that runs the replica.
class RequestScheduler {
 public:
  using ClientRequest = Dispatcher::ClientRequest;

  // Responses count in `responses`, a part of the ledger's kSmallResponses. Both must outlive this.
  RequestScheduler(const AdmissionLimits& limits, const MemoryLedger* ledger,
                   const MemoryMeter* responses)
      : limits_(limits), ledger_(*ledger), responses_(*responses) {}

  // Sets the cluster size. Each member may fill an equal share of the leader's uncommitted bytes.
  void SetMembers(std::size_t members);

  // Whether the request may start without waiting for its turn.
  bool CanStart(const ClientRequest& request);
  // Returns the request to submit to the replica. It is in flight until Finish().
  Request Start(ClientRequest& request, Instant now);
  // Queues the request in its lane. Does not block.
  void Enqueue(ClientRequest request);
  // Removes and returns the next waiting request that fits. The caller must Start() it next.
  std::optional<ClientRequest> TakeNext();
  // Removes and returns the waiting requests whose deadline is not after `now`.
  std::vector<ClientRequest> TakeExpired(Instant now);
  std::vector<ClientRequest> TakeWaitingIf(absl::FunctionRef<bool(const ClientRequest&)> matches);
  // Returns the requests in flight that have been stuck (waiting for other members or a disk) for their stuck_timeout
  // in total, or were canceled. A canceled write is returned only `lost_after` its start, and never if that is nullopt.
  // The time since the previous call counts as stuck for each request that `may_be_stuck` now.
  std::vector<RequestId> FindCanceled(Instant now, std::optional<Duration> lost_after,
                                      absl::FunctionRef<bool(RequestId)> may_be_stuck);

  // Forgets the clients that have been idle for some seconds. Call it regularly.
  void RemoveIdleLanes(Instant now);

  // Adds the time since the last sample to the current phase of each request in flight, if a sample is due.
  // A request that waits in the replica, as for the memory of a large response, stops delaying other lanes.
  // Such a write moves its log bytes to a second share of the same size, which bounds the memory of those writes.
  void SamplePhases(const Replica& replica, Instant now);

  struct Finished {
    ReplyCallback done;
    // Nullopt if the response must be dropped: the reservations were far too small, and memory is exhausted.
    std::optional<MemoryHold> hold;
    bool is_of_member = false;  // it has a member's credentials
  };
  // `bytes` is the response's size, or 0 if a read reached large_read_bytes, so the replica charged its own budget.
  Finished Finish(RequestId id, std::uint64_t bytes, Instant now = {});
  // Returns the callbacks of all requests in flight. No request may start afterwards.
  std::vector<ReplyCallback> Abandon();

  bool has_waiting() const { return !turns_.empty(); }
  bool has_in_flight() const { return !in_flight_.empty(); }
  // Whether a write waited for memory at the last sample, and did not fit the second share. It delays other writes.
  bool has_blocking_write() const { return in_flight_.contains(blocking_write_); }

 private:
  struct Lane {
    explicit Lane(const MemoryMeter* all) : responses(all) {}
    std::uint64_t used_bytes() const { return responses.charged_bytes() + reserved_bytes; }

    std::list<ClientRequest> waiting;
    std::uint64_t in_flight = 0;
    bool was_used = false;  // since the last cleanup
    std::uint64_t reserved_bytes = 0;
    std::uint64_t expected_bytes = kLargeResponseBytes;  // per response
    MemoryMeter responses;                               // not yet read by the client
  };
  struct Cost {
    std::uint64_t log_bytes = 0;
    std::uint64_t response_bytes = 0;
  };
  struct InFlight {
    ReplyCallback done;
    Lane* lane = nullptr;
    Cost cost;
    bool is_read = false;
    Instant started;
    CancelToken cancellation;
    Instant stuck_at;  // when it times out if it is stuck from `sampled_at` on
    Instant sampled_at;
    RequestRecord* trace = nullptr;
    Instant arrived = {};
    bool is_of_member = false;
    bool is_queued = false;  // in the replica; its reservation no longer counts in total_
    std::uint64_t queued_log_bytes = 0;  // moved from `cost`

    void Spend(RequestPhase phase, Instant now) const {
      if (trace != nullptr) {
        trace->Spend(RequestPhase::kQueue, started);
        trace->Spend(phase, now);
      }
    }
  };

  Duration SampleInterval() const;
  Lane& LaneOf(const ClientRequest& request);
  Cost CostOf(const ClientRequest& request, const Lane& lane) const;
  bool FitsLane(const Cost& cost, const Lane& lane) const;
  bool FitsLog(const Cost& cost) const;
  // Returns false if the second share is full.
  bool MoveToSecondShare(InFlight& request);
  // A quarter of the scheduler's half. The replica has the other half, for large reads.
  std::uint64_t lane_bytes_max() const { return limits_.response_bytes_max / 8; }

  const AdmissionLimits limits_;
  const MemoryLedger& ledger_;
  const MemoryMeter& responses_;
  RequestId last_id_;
  std::uint64_t log_bytes_max_ = limits_.uncommitted_bytes_max;

  std::map<std::uint64_t, Lane> lanes_;
  std::pair<const std::uint64_t, Lane>* last_lane_ = nullptr;  // saves a lookup
  Instant next_cleanup_;
  std::deque<Lane*> turns_;                    // the lanes with waiting requests
  Instant first_deadline_ = Instant::Never();  // no waiting request has an earlier one
  std::map<RequestId, InFlight> in_flight_;
  Instant phases_sampled_at_;
  Cost total_;                          // sum over in_flight_
  std::uint64_t queued_log_bytes_ = 0;  // likewise
  RequestId blocking_write_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_REQUEST_SCHEDULER_H_
