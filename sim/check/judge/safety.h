// Raft's safety properties over a whole run. Simulated runs and the exhaustive exploration both use them.

#ifndef LOCKSTEP_SIM_CHECK_JUDGE_SAFETY_H_
#define LOCKSTEP_SIM_CHECK_JUDGE_SAFETY_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "core/kv/types.h"
#include "core/raft/membership.h"
#include "core/raft/message.h"
#include "core/types.h"
#include "sim/check/model/canonical_log.h"
#include "sim/check/model/log_shadow.h"

namespace lockstep::sim {

// ---- Election Safety (Raft §3.2): a term has at most one leader. This also checks its premises: a stored vote is
// never lost or changed (§3.4, §3.8), and a leader was elected by stored votes.

class ElectionSafety {
 public:
  explicit ElectionSafety(std::size_t nodes) : nodes_(nodes) {}

  // Adds the node with the next ID.
  void AddNode() { nodes_.emplace_back(); }

  // Records that `node`, whose log has `membership`, leads `term`. Throws Violation if another node has led the term,
  // or if no majority has stored a vote for `node`.
  void Elected(NodeId node, Term term, const raft::Membership& membership);

  // Records the hard state on the disk of `node`, after a write or at a start. Throws Violation if an earlier term or
  // vote is lost.
  void HardStateDurable(NodeId node, const raft::HardState& state);

  // The disk of `node` was reverted to a copy with `state`. Its later votes still count for their candidates.
  void Reverted(NodeId node, const raft::HardState& state);

  std::size_t terms_led() const { return leaders_.size(); }

 private:
  struct Voter {
    raft::HardState durable;
    std::map<Term, NodeId> votes;  // all that were ever stored
    std::set<Term> lost_votes;     // those that a revert has taken from its disk
  };

  std::vector<Voter> nodes_;  // by id - 1
  std::map<Term, NodeId> leaders_;
};

// ---- Log Matching (Raft §3.5): two logs with an entry of the same index and term are identical up to that entry. Each
// append is compared with all earlier appends of all nodes.

class LogMatching {
 public:
  // Checks the entries from `first` on, which `node` has appended to `log`. Equal entries with equal predecessors at
  // every index make whole logs equal, by induction. Throws Violation.
  void Appended(NodeId node, const LogShadow& log, Index first);

 private:
  struct Seen {
    Term term;
    Term previous_term;
    std::uint64_t hash = 0;
    NodeId node;  // the first to append it
  };
  std::map<Index, std::vector<Seen>> seen_;  // few terms ever meet at one index
};

// ---- Leader Completeness (Raft §3.6): a committed entry is in the log of every later leader. The commit rule
// (§3.6.2): a leader commits only by counting replicas of an entry of its own term, stored on a majority of disks.

// `node` was just elected with `log`. Throws Violation unless that holds all that was committed in
// `term` and the terms before it.
void CheckLeaderIsComplete(NodeId node, Term term, const LogShadow& log,
                           const CanonicalLog& canonical);

// Checks that `node` may be the first to commit (before, canonical.last_index()] under `membership`. `durable` has the
// logs on all disks by ID, including nodes that are down. Throws Violation if the node does not lead `term`, if the
// last entry is of another term, or if any entry is not on a majority of the disks.
void CheckCommitIsOnAQuorum(NodeId node, bool leads, Term term, Index before,
                            const CanonicalLog& canonical, const raft::Membership& membership,
                            const std::vector<const LogShadow*>& durable);

// ---- Durable before send: every message is compared with its sender's disk at the time of sending.

// The sender's disk holds `durable`, and its state.db everything up to `checkpoint`.
// Throws Violation
//   - if a vote is granted that is not on disk in its term;
//   - if an append or a snapshot is acknowledged in a term that is not on disk, or beyond what is.
void CheckDurableBeforeSend(const raft::Message& message, const LogShadow& durable,
                            Index checkpoint);

// ---- A leader's match indexes are true. CheckDurableBeforeSend() checks the follower's side of this.

// Throws Violation if `leader` of `term` counts `entry` as stored by `follower`, but it is neither in the follower's
// `durable` log nor covered by its `checkpoint`. A follower that has stored a later term is exempt.
void CheckAcknowledged(NodeId leader, Term term, NodeId follower, raft::LogPosition entry,
                       const LogShadow& durable, Index checkpoint);

// ---- A leader counts a heartbeat round as acknowledged only by followers that received it. Check-quorum, reads and
// leases rely on that. A response to an older round does not count, even from an earlier term of the same leader.

// The latest heartbeat round that one follower has received.
class HeardRounds {
 public:
  // Records that the follower has received `round` from the leader of `term`.
  void Heard(Term term, std::uint64_t round);

  // Throws Violation if this follower has not received `round`, which `leader` of `term` counts as acknowledged.
  void CheckCounted(NodeId leader, Term term, NodeId follower, std::uint64_t round) const;

 private:
  Term term_;
  std::uint64_t round_ = 0;  // the last one of term_
};

// ---- Replicas have equal digests at equal applied indexes, over the whole run.

class Digests {
 public:
  // Records the state of `node`. Throws Violation if any node had a different state at the same index.
  void Applied(NodeId node, const kv::Summary& summary);

 private:
  struct Seen {
    NodeId node;  // the first to apply the index
    kv::Summary summary;
  };
  std::map<Index, std::optional<Seen>> seen_;  // by applied index
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_JUDGE_SAFETY_H_
