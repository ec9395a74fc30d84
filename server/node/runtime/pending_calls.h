// Keeps the caller of each request that the replica has: passes its reply on, notices when it has left or must move to
// another member, and records where its time goes. The replica decides everything else.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_PENDING_CALLS_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_PENDING_CALLS_H_

#include <cstddef>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "core/admission/meter.h"
#include "core/replica.h"
#include "server/node/runtime/client_request.h"
#include "server/node/runtime/inbox_limits.h"

namespace lockstep::server {

// Used only on the core thread.
class PendingCalls {
 public:
  // See AdmissionLimits::slow_request. Large responses count in `large_responses`. The pointees must outlive this.
  PendingCalls(Duration slow_request, InboxLimits* inbox, MemoryMeter* large_responses)
      : slow_request_(slow_request), inbox_(*inbox), large_responses_(*large_responses) {}

  // Returns the request to pass to Replica::Admit().
  Request Add(ClientRequest&& request, const Replica& replica, Instant now);
  // Call it before Replica::Submit().
  void Start(const Admitted& admitted, Instant now);
  // With `withholds_keys`, a client's response that has keys is dropped.
  void Respond(Reply&& reply, Replica& replica, bool withholds_keys, Instant now);

  // Gives up the requests that were canceled, or have been stuck for their stuck_timeout. Returns those that have
  // started, for Replica::Cancel(). Does nothing before next_cancellation().
  std::vector<RequestId> TakeCanceled(Replica& replica, Instant now);
  Instant next_cancellation() const { return empty() ? Instant::Never() : next_cancellation_; }

  // Adds the time since the last sample to each request's phase and wait, if a sample is due. Call it before new
  // inputs, which end the current phases.
  void SamplePhases(const Replica& replica, Instant now);

  // Returns the large reads that clients have consumed, for Replica::ResponseTaken(). Poll while the replica waits.
  std::vector<RequestId> TakeConsumedReads();
  // Returns the number of large reads that TakeConsumedReads() has yet to return.
  std::size_t unread_large_reads() const { return unread_large_reads_.size(); }
  // Shows the ports whether clients wait for their memory.
  void UpdateContention(const Replica& replica);

  bool empty() const { return calls_.empty(); }
  // Fails all calls, once the replica has stopped.
  void Abandon();

 private:
  struct Call {
    // Whether it has now been stuck for its timeout. The time since the last check counts if it `may_be_stuck`.
    bool HasTimedOut(bool may_be_stuck, Instant now);

    ReplyCallback done;
    InboxLimits::Ticket ticket;
    CancelToken cancellation;
    RequestRecord* trace = nullptr;
    Instant arrived;
    Instant added;
    Instant sampled_at;
    Instant checked_at;
    Instant stuck_at;                    // when it times out if it is stuck from `checked_at` on
    Instant started = Instant::Never();  // it has left the inbox's count then
    Duration stuck_timeout = {};
    bool is_read = false;
    bool is_of_member = false;  // it has a member's credentials
  };

  Duration SampleInterval() const;
  void SpendWaiting(Call& call, WaitReason reason, Instant now);
  // The trace is in another thread's cache, so a fast request leaves it alone.
  bool IsTraced(const Call& call, Instant now) const {
    return call.trace != nullptr && now >= call.arrived + SampleInterval();
  }

  const Duration slow_request_;
  InboxLimits& inbox_;
  MemoryMeter& large_responses_;
  RequestId last_id_;
  std::map<RequestId, Call> calls_;
  Instant next_cancellation_;
  Instant sampled_at_;
  std::vector<std::pair<RequestId, std::weak_ptr<void>>> unread_large_reads_;  // expire when read
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_PENDING_CALLS_H_
