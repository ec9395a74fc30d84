// The requests that a replica has accepted: what each waits for, until when, and its one answer.
//
// Requests that wait for the log are answered here, as it is applied; those that wait for something
// else are answered by whoever sees that. A request whose deadline passes is answered then, so that
// whoever comes later with an answer must ask whether it is still there.

#ifndef LOCKSTEP_CORE_REPLICA_REQUESTS_H_
#define LOCKSTEP_CORE_REPLICA_REQUESTS_H_

#include <compare>
#include <cstddef>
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
#include "core/kv/types.h"
#include "core/raft/membership.h"
#include "core/raft/message.h"
#include "core/request.h"
#include "core/types.h"

namespace lockstep {

// A command is answered with what its entry does.
struct AwaitsEntry {
  raft::LogPosition position;
};

// A change of members is answered once its entry is applied and no joint configuration is in force.
struct AwaitsMembership {
  raft::LogPosition position;
  Incarnation added;  // of the machine that is to be a member; 0 if none is
};

// A read is answered once its index is known and applied (core/replica/waiting_reads.h).
struct AwaitsRead {
  Read read;
  ReadPath path = ReadPath::kQuorum;  // once the index is known
  bool waits_for_leader = false;
  kv::Credentials credentials = {};
  std::uint64_t client = 0;
  Instant running_deadline = {};
  bool is_started = false;     // its index is applied
  bool was_overtaken = false;  // by an entry, so that it had to start over
  // Instead of an answer: this request goes on, now that the state is known to be current.
  std::unique_ptr<Request> resumes = nullptr;
};

// A command that is on its way to the leader (core/replica/forwarding.h).
struct AwaitsLeader {};

// What was asked for ends with the leadership of this node, or with the attempt to give it away.
struct AwaitsTransfer {};

using Awaited =
    std::variant<AwaitsEntry, AwaitsMembership, AwaitsRead, AwaitsTransfer, AwaitsLeader>;

class Requests {
 public:
  // REQUIRES: Holds(id) is false.
  void Accept(RequestId id, Instant deadline, Awaited awaited);

  bool Holds(RequestId id) const;
  // Null if the request was answered already. REQUIRES: it is a read.
  AwaitsRead* FindRead(RequestId id);
  bool IsStartedRead(RequestId id) const;

  std::size_t size() const { return pending_.size() + commands_; }
  std::size_t reads() const;

  // Answers a request, whether it was accepted or not, and forgets it.
  void Answer(RequestId id, decltype(Reply::result) result, bool is_counted = false);
  void Refuse(RequestId id, RefusalKind kind, std::string text);
  void RefuseNotLeader(RequestId id, NodeId leader);

  // Forgets a request without an answer: it is to be accepted once more, or answered. False if it
  // was answered already. REQUIRES: it awaits no entry.
  bool Withdraw(RequestId id);

  // Gives a read a later deadline. An earlier one is ignored.
  void Extend(RequestId id, Instant deadline);
  // Refuses the requests whose deadline has passed at `now`.
  void Expire(Instant now);
  // Refuses one request in the same way, if it is pending.
  void Cancel(RequestId id);
  // When Expire() next has something to do.
  Instant next_deadline() const;

  // Whether a request waits for the entry at `index`, or for one before.
  bool Await(Index index) const {
    return !waiters_.empty() && waiters_.front().position.index <= index;
  }
  // Answers the commands that wait for `entry`, which was applied with `result`.
  void EntryApplied(const raft::Entry& entry, std::optional<kv::CommandResult> result);
  // Refuses the requests that wait for a later entry of an earlier term than `term`, which an applied entry has.
  // Terms do not decrease along a log, so those entries cannot be committed.
  void TermApplied(Term term);
  // Answers the changes of members whose entries are applied. REQUIRES: `now` is not joint.
  void MembershipApplied(const raft::MembershipAt& now);
  // The state is now that of a snapshot, up to `applied`: the entries before will never be seen.
  void SnapshotApplied(Index applied);

  std::vector<Reply> TakeReplies() { return std::exchange(replies_, {}); }

  std::size_t index_size() const {
    return deadlines_.size() + waiters_.size() + await_leaving_joint_.size();
  }

 private:
  // Those that are no commands.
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
    Index index;  // of the entry that it waits for; 0 if it waits for none
    friend auto operator<=>(const Deadline&, const Deadline&) = default;
  };

  using Waiters = std::deque<Waiter>;

  // Where `request` waits for the entry at `index`; the end if it does not.
  Waiters::iterator FindWaiter(Index index, RequestId request);
  // Forgets a request that waits, and is to be answered now, if it is a command; of others Answer()
  // finds everything by itself.
  void ForgetCommand(Waiters::iterator waiter);
  void RefuseForSnapshot(RequestId id);

  // Commands are many, and nearly always come and go in the order of the log.
  Waiters waiters_;           // for entries that are not applied; by index, rising
  std::size_t commands_ = 0;  // of waiters_
  RequestId last_command_;    // the highest so far: later ones need not be looked for
  Term oldest_term_;          // no waiter has an earlier one
  std::map<RequestId, Pending> pending_;
  absl::btree_set<Deadline> deadlines_;
  std::set<RequestId> await_leaving_joint_;  // changes of members whose entries are applied
  std::vector<Reply> replies_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_REQUESTS_H_
