// Forwards client commands from a follower to the leader. The leader returns the command's log position, and the
// follower responds to the client when it applies that entry.
//
// A keep-alive has no entry, so the leader returns its result. A query for a lease's expiry takes the same path. Both
// are repeated until the leader responds, because a follower is not told of a lost response.
//
// Any other command is forwarded once. If the leader changes before it has reported the log position, the connection closes, or
// no response arrives in time, the command may or may not be in the log: its outcome is unknown.
//
// With Request::waits_for_leader, a command is retried if that is safe: it was refused with kNotLeader, or it is a
// lease renewal or a login. A former leader refuses the commands of its term for an election timeout, then ignores
// them. Senders wait half as long, so a leadership transfer leaves an outcome unknown only if a reply is late or lost.

#ifndef LOCKSTEP_CORE_REPLICA_FORWARDING_H_
#define LOCKSTEP_CORE_REPLICA_FORWARDING_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "core/bytes.h"
#include "core/raft/message.h"
#include "core/raft/node.h"
#include "core/replica/requests.h"
#include "core/request.h"
#include "core/types.h"

namespace lockstep {

class Forwarding {
 public:
  // Commands are numbered from `start` + 1. `start` must differ each time the node starts.
  explicit Forwarding(std::uint64_t start) : number_(start) {}

  // How long a follower waits for a response. That travels on the leader's connection, whose loss is not reported to the
  // follower. A leader that holds the command behind a checkpoint has transferred leadership by then.
  static Duration ResponseTimeout(const raft::Config& config) {
    return config.disk_stall_timeout + config.election_timeout * 2;
  }

  // ---- At the follower

  // Accepts the request, and queues its command until there is a leader.
  void Enqueue(const Request& request, Bytes command, Requests& requests);
  // The same for a keep-alive or a query of `lease`, whose request TakeLeaseCall() returns.
  void EnqueueLeaseCall(Request request, LeaseId lease, Requests& requests);
  // Withdraws the request of the call with this number. Returns nullopt if it is no longer pending.
  std::optional<Request> TakeLeaseCall(std::uint64_t number, Requests& requests);

  // Sends queued commands, and gives up on those that timed out or went to a former leader. Call it after each input.
  void SendAndExpire(const raft::Node& node, Requests& requests);
  // Gives up on the commands in flight to `peer`, which may have been lost.
  void MessagesLost(NodeId peer, const raft::Node& node, Requests& requests);
  // After the leader refuses a connection, commands stay queued until it is heard from, so their outcome stays certain.
  void LeaderUnreachable(NodeId leader) { unreachable_leader_ = leader; }
  void HeardFrom(NodeId peer) {
    unreachable_leader_ = peer == unreachable_leader_ ? NodeId() : unreachable_leader_;
  }
  struct Command {
    RequestId request;
    Instant deadline;
    Bytes command;
    bool waits_for_leader = false;
    bool is_idempotent = false;  // executing it twice does no harm
    Instant sent = {};
    std::unique_ptr<Request> lease_call = nullptr;
    std::optional<LeaseId> query = {};
  };
  // If this node has become the leader, withdraws and returns the queued commands for it to propose.
  std::vector<Command> TakeQueuedIfLeader(const raft::Node& node, Requests& requests);

  // Handles the leader's response. `applied` is the index of the last entry that was applied here.
  void HandleReply(const raft::ForwardReply& reply, const raft::Node& node, Index applied,
                   Requests& requests);

  // When SendAndExpire() next has something to do without another input.
  Instant next_deadline() const { return late_.empty() ? Instant::Never() : late_until_; }

  // ---- At the leader

  // Returns true if the command needs a response: this node leads `term` or has just led it, and the message is a
  // keep-alive, a query, or not a duplicate.
  bool RecordIfNew(NodeId from, const raft::Forward& command, Term term);
  void Respond(NodeId from, const raft::ForwardReply& reply, const raft::Node& node);

  // Prepends the outgoing messages to `messages`, so that a follower learns a command's position before its entry.
  void PrependMessages(std::vector<raft::Message>& messages);

  std::size_t size() const {
    return unsent_.size() + deferred_.size() + in_flight_.size() + late_.size();
  }
  std::size_t seen() const { return seen_.size(); }

 private:
  using CommandsByNumber = std::map<std::uint64_t, Command>;  // by command number

  void UpdateSeenTerm(const raft::Node& node);
  void RepeatLeaseCalls(const raft::Node& node);
  void RefuseImpatientQueries(Requests& requests);
  void Send(std::deque<Command> commands, const raft::Node& node, const Requests& requests);
  // Queues the command for a retry after a delay, or with the next leader.
  void Defer(Command command, const raft::Node& node);
  void RetryOrFail(CommandsByNumber commands, const char* why, const raft::Node& node,
                   Requests& requests);

  std::uint64_t number_;
  std::deque<Command> unsent_;
  std::deque<Command> deferred_;
  Instant deferred_until_;
  CommandsByNumber in_flight_;
  CommandsByNumber late_;  // sent to a former leader, which may still respond
  Instant late_until_;
  NodeId sent_to_;
  Term sent_term_;
  NodeId unreachable_leader_;
  Instant next_repeat_ = Instant::Never();
  bool has_impatient_query_ = false;  // one without Request::waits_for_leader may be pending

  // The commands received in seen_term_, for deduplication: runs of consecutive numbers, by sender and first number.
  struct SeenRun {
    std::uint64_t last = 0;
    std::uint64_t updated = 0;  // seen_count_ at that time
  };
  std::map<std::pair<NodeId, std::uint64_t>, SeenRun> seen_;
  std::uint64_t seen_count_ = 0;
  Term seen_term_;
  Instant last_led_at_;

  std::vector<raft::Message> messages_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_FORWARDING_H_
