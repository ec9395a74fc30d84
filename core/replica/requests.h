// Tracks a replica's pending requests and their deadlines. Each request gets exactly one reply.
//
// Requests completes the requests that wait for a log entry; other components complete the rest. An expired request
// is refused here, so those components must check that a request is still pending before they respond.

#ifndef LOCKSTEP_CORE_REPLICA_REQUESTS_H_
#define LOCKSTEP_CORE_REPLICA_REQUESTS_H_

#include <compare>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/container/btree_set.h"
#include "core/kv/command/command_view.h"
#include "core/kv/types.h"
#include "core/raft/log.h"
#include "core/raft/membership.h"
#include "core/raft/message.h"
#include "core/request.h"
#include "core/types.h"

namespace lockstep {

// A command completes with the result of its entry.
struct AwaitsEntry {
  raft::LogPosition position;
};

// A membership change completes once its entry is applied and no joint configuration is in force.
struct AwaitsMembership {
  raft::LogPosition position;
  Incarnation added;  // the data directory ID of the node to add; 0 if there is none
};

// A read is served once its read index is known and applied (core/replica/waiting_reads.h).
struct AwaitsRead {
  Read read;
  ReadPath path = ReadPath::kQuorum;  // once the index is known
  bool waits_for_leader = false;
  kv::Credentials credentials = {};
  std::uint64_t client = 0;         // identifies the connection
  Instant running_deadline = {};    // extends the deadline once the read has started
  std::optional<Index> index = {};  // the read index, once it is known
  bool is_started = false;          // its index is applied
  bool was_preempted = false;       // it restarted, since an entry may have removed its data
  // If set, the read is only a barrier: this request resumes once the state is known to be current.
  std::unique_ptr<Request> resumes = nullptr;
  // `resumes` is a write, and first gets memory for the result of `read.transaction`.
  bool reserves_result = false;
  bool returns_range = true;
  ClusterTime lease_expiry = {};  // of `read.lease`, by the leader's renewals in memory
};

// A command is being forwarded to the leader, or has returned to the queue of admission.
struct AwaitsLeader {};

// The request completes when the leadership transfer succeeds or fails.
struct AwaitsTransfer {};

using Awaited =
    std::variant<AwaitsEntry, AwaitsMembership, AwaitsRead, AwaitsTransfer, AwaitsLeader>;

Refusal NotLeaderRefusal(NodeId leader);

class Requests {
 public:
  // REQUIRES: IsPending(id) is false.
  void Accept(RequestId id, Instant deadline, Awaited awaited);

  bool IsPending(RequestId id) const;
  // Returns null if the request is no longer pending. REQUIRES: the request is a read.
  AwaitsRead* FindRead(RequestId id);
  bool IsStartedRead(RequestId id) const;
  // Calls `visit` with the ID and the Awaited of each pending request.
  void VisitAll(const auto& visit) const {
    for (const Waiter& waiter : waiters_) {
      if (waiter.is_command) {
        visit(waiter.request, AwaitsEntry{waiter.position});
      }
    }
    for (const auto& [id, pending] : pending_) {
      visit(id, pending.awaited);
    }
  }

  std::size_t size() const { return pending_.size() + commands_; }
  std::size_t reads() const;

  // Queues the reply, and removes the request if it was accepted. With `is_counted`, the reply counts against the
  // memory budget of reads until it is delivered.
  void Respond(RequestId id, decltype(Reply::result) result, bool is_counted = false);
  void Refuse(RequestId id, Reason reason, std::string text);

  // Removes a request without a reply; the caller must accept it again or respond. Returns false if it is no longer
  // pending. REQUIRES: the request awaits no entry.
  bool Withdraw(RequestId id);

  // Gives a read a later deadline. An earlier one is ignored.
  void ExtendDeadline(RequestId id, Instant deadline);
  // Refuses the requests whose deadline has passed at `now`.
  void Expire(Instant now);
  // Refuses the request with kUnknown, if it is pending.
  void Cancel(RequestId id);
  // When Expire() next has something to do.
  Instant next_deadline() const;

  // Whether a request waits for the entry at `index`, or for one before.
  bool HasWaiterUpTo(Index index) const {
    return !waiters_.empty() && waiters_.front().position.index <= index;
  }
  // Completes the commands that wait for `entry`, which was applied with `result`.
  void EntryApplied(const raft::Entry& entry, std::optional<kv::CommandResult> result);
  // Refuses the requests that wait for an entry of a term below `term`, the term of an applied entry. Terms do not
  // decrease along a log, so those entries cannot be committed.
  void TermApplied(Term term);
  // Completes the membership changes whose entries are applied. REQUIRES: `now` is not joint.
  void MembershipApplied(const raft::MembershipAt& now);
  // Refuses with kUnknown the requests whose entries were skipped by a snapshot up to `applied`.
  void SnapshotApplied(Index applied);

  std::vector<Reply> TakeReplies() { return std::exchange(replies_, {}); }

  // The element count of the lookup structures.
  std::size_t index_size() const {
    return deadlines_.size() + waiters_.size() + await_leaving_joint_.size();
  }

 private:
  // A request that does not wait with AwaitsEntry.
  struct Pending {
    Instant deadline;
    Awaited awaited;
  };
  struct Waiter {
    raft::LogPosition position;
    RequestId request;
    Instant deadline;
    bool is_command = false;
  };
  struct Deadline {
    Instant at;
    RequestId request;
    Index index;  // the awaited entry; 0 if there is none
    friend auto operator<=>(const Deadline&, const Deadline&) = default;
  };

  using Waiters = std::deque<Waiter>;

  // Returns waiters_.end() unless `request` waits for the entry at `index`.
  Waiters::iterator FindWaiter(Index index, RequestId request);
  // Removes the waiter if it is a command. Respond() removes all other requests.
  void RemoveIfCommand(Waiters::iterator waiter);

  // Commands are frequent, and nearly always arrive and complete in log order.
  Waiters waiters_;           // for entries that are not applied; by index, ascending
  std::size_t commands_ = 0;  // the waiters with is_command
  RequestId last_command_;    // the highest ID so far; higher IDs need no search
  Term oldest_term_;          // no waiter has an earlier term
  std::map<RequestId, Pending> pending_;
  absl::btree_set<Deadline> deadlines_;
  std::set<RequestId> await_leaving_joint_;  // membership changes whose entries are applied
  std::vector<Reply> replies_;
};

// Tracks the log positions of the session commands that this node has proposed. A retry waits for the existing entry,
// because duplicate entries would make a slow cluster slower. A session numbers a client's commands, so that retries
// can be recognized.
class ProposedCommands {
 public:
  // Records that `command` was proposed at `position`. Ignores a command without a session.
  void Add(const kv::TransactView& command, const kv::Credentials& credentials,
           raft::LogPosition position);

  // Returns the position of an unapplied entry with the same command and credentials, if any. Only the log's last term
  // counts, since another leader may have closed the session.
  std::optional<raft::LogPosition> Find(const kv::TransactView& command,
                                        const kv::Credentials& credentials, const raft::Log& log,
                                        Index applied) const;

  // The session's close was proposed: a later retry must not get the result of an entry before it.
  void Close(SessionId session);
  void EraseUpTo(Index applied);

  std::size_t size() const { return positions_.size() + keys_.size(); }

 private:
  using Key = std::pair<SessionId, std::uint64_t>;  // session and sequence number

  struct Proposed {
    raft::LogPosition position;
    kv::Credentials credentials;
  };

  std::map<Key, Proposed> positions_;
  // In log order. An overwritten entry stays here until its index is applied.
  std::deque<std::pair<Index, Key>> keys_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_REQUESTS_H_
