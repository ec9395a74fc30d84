// The loop of the core thread, which owns the replica. It passes inputs to the replica, and carries out its effects.
// lockstepd and the simulator both run it. Their subclasses supply the inbox, the clock, the disk and the network.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_REPLICA_LOOP_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_REPLICA_LOOP_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "core/replica.h"
#include "net/environment.h"
#include "server/node/runtime/control_requests.h"
#include "server/node/runtime/dispatcher.h"
#include "server/node/runtime/pending_calls.h"
#include "server/node/runtime/shutdown.h"
#include "storage/state/state_jobs.h"

namespace lockstep::server {

// Used only on the core thread, except for the public methods of Dispatcher.
class ReplicaLoop : public Dispatcher {
 public:
  struct Tick {};
  struct LostMessages {
    NodeId peer;
  };
  struct RefusedConnection {
    NodeId peer;
  };
  struct Persisted {
    WriteId id;
  };
  struct CanceledRequest {
    RequestId id;
  };
  // Clients have read the responses to these large reads.
  struct LargeReadsConsumed {
    std::vector<RequestId> ids;
  };
  struct CheckpointRequest {};
  struct LogErasure {};
  // Each alternative maps to one method of Replica.

  using ReplicaInput = std::variant<Tick, raft::Message, LostMessages, RefusedConnection, Persisted,
                                    storage::StateResult, ValuesLoaded, DiskSpace, Admitted,
                                    CanceledRequest, LargeReadsConsumed, WatchInput,
                                    WatchBytesConsumed, EndedWatch, CheckpointRequest, LogErasure>;
  // An item in the core thread's inbox. A Control is a status or checkpoint query, watch input or corruption report.
  using Input = std::variant<ClientRequest, Control, Drain, ReplicaInput>;

  const Replica& replica() const { return replica_; }
  // Returns when the replica needs a Tick, as of its last effects.
  Instant replica_deadline() const { return replica_deadline_; }
  // The large responses that the replica still counts.
  std::size_t unread_large_reads() const { return calls_.unread_large_reads(); }

 protected:
  // A client that reads a response does not wake the loop, so it polls at `poll_interval` while requests wait.
  ReplicaLoop(Replica replica, const AdmissionLimits& limits, net::Environment* environment,
              Duration poll_interval);

  // Handles `inputs` and expired timers, and carries out the effects. Call it again by deadline().
  void HandleAll(std::vector<Input> inputs);
  Instant deadline() const;

  // Whether a Drain (a graceful shutdown) has arrived; whether it has ended; and whether it completed all its work in
  // time.
  bool is_draining() const { return drain_.has_value(); }
  bool has_drained() const { return has_drained_; }
  bool has_drained_completely() const { return has_drained_ && drain_->is_complete(); }

  // Fails an input that will never be handled.
  void Reject(Input& input);
  // Fails all pending requests and control requests, once the replica has stopped.
  void AbandonInFlight();

  // ---- The simulator overrides these two, to show each step to its invariant checks.

  virtual void Feed(ReplicaInput& input);
  virtual void CarryOut(Effects& effects);
  // Takes the effects of the inputs so far, if there were any, and carries them out.
  void Flush();

  // ---- The outside world. None of these may block.

  // The replica's clock.
  virtual Instant LocalTime() const = 0;
  // Each of these three reports its completion as an input. A StateJob is a checkpoint or snapshot operation on
  // state.db; one that only closes a read transaction need not report. LoadValues() reads from state.db the keys'
  // values that are not in memory.
  virtual void SaveLog(raft::Write write) = 0;
  virtual void QueueStateJob(storage::StateJob job) = 0;
  virtual void LoadValues(std::vector<ValuesWanted> wanted) = 0;
  // Called before the messages of the same effects are sent.
  virtual void SetMembership(const raft::Membership& membership) = 0;
  virtual void Send(std::vector<raft::Message> messages) = 0;
  // An override may wrap this, to wake each receiving thread only once.
  virtual void RespondAll(std::vector<Reply> replies, std::vector<WatchResponse> events);
  // Stops the node, as after a disk error.
  virtual void Fail(const absl::Status& status) = 0;

 private:
  void Handle(ClientRequest& request);
  void Handle(Control& control);
  void Handle(const Drain& drain) { drain_ = drain; }
  void Handle(ReplicaInput& input) { Feed(input); }
  void Step(ReplicaInput input) { Feed(input); }
  void Start(Admitted&& admitted, Instant now);
  void TickAndFlush();
  void StartWaitingRequests();
  void ContinueDrain();
  // See Dispatcher::changes().
  void SignalChanges(const Effects& effects);

  // Stays the same while a member only exchanges heartbeats.
  struct Position {
    Term term;
    NodeId leader;
    Index applied;
    std::uint64_t matched = 0;  // the sum of the followers' match indexes

    friend bool operator==(const Position&, const Position&) = default;
  };

  const Duration poll_interval_;
  Replica replica_;
  PendingCalls calls_;
  ControlRequests controls_;
  bool has_effects_ = true;  // a replica starts with some
  Instant replica_deadline_ = Instant::Never();
  Instant next_poll_ = Instant::Never();
  std::size_t state_writes_in_flight_ = 0;
  Position signaled_;
  std::optional<Drain> drain_;
  bool has_drained_ = false;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_REPLICA_LOOP_H_
