// Raft's safety properties over a whole run. The Judge and the exhaustive exploration both use them.

#ifndef LOCKSTEP_SIM_CHECK_RAFT_SAFETY_H_
#define LOCKSTEP_SIM_CHECK_RAFT_SAFETY_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "core/kv/types.h"
#include "core/raft/membership.h"
#include "core/raft/message.h"
#include "core/types.h"
#include "sim/check/model/canonical_log.h"
#include "sim/check/model/log_shadow.h"

namespace lockstep::sim {

// ---- Election Safety (Raft §3.2): at most one leader in a term, over the whole run. And what it rests
// on: a vote, once on disk, is never forgotten and never given twice (§3.4, §3.8), and a leader was
// elected by votes that are on disk.

class ElectionSafety {
 public:
  explicit ElectionSafety(std::size_t nodes) : nodes_(nodes) {}

  // `node` leads `term` now; `membership` is the one in its log. Throws Violation if another one
  // leads or has led the term, or if fewer than a majority have a vote for it on disk.
  void Elected(NodeId node, Term term, const raft::Membership& membership);

  // The disk of `node` holds this now: after a write, or when it was read at a start. Throws
  // Violation if an earlier term or vote is forgotten.
  void HardStateDurable(NodeId node, const raft::HardState& state);

  std::size_t terms_led() const { return leaders_.size(); }

 private:
  struct Voter {
    raft::HardState durable;
    std::map<Term, NodeId> votes;  // ever on disk
  };

  std::vector<Voter> nodes_;  // by id - 1
  std::map<Term, NodeId> leaders_;
};

// ---- Log Matching (Raft §3.5): two logs that hold an entry with the same index and term hold the same
// entry there, and the same entries before it. Over every log there ever was: what a node appends
// is compared with all that was appended before, by any node.

class LogMatching {
 public:
  // `node` has appended to its log the entries that `log` holds from `first` on. Equal entries with
  // equal predecessors at every index make whole logs equal, by induction. Throws Violation.
  void Appended(NodeId node, const LogShadow& log, Index first);

 private:
  struct Seen {
    Term term;
    Term previous_term;  // of the entry before it
    std::uint64_t hash = 0;
    NodeId node;  // the first to append it
  };
  std::vector<std::vector<Seen>> seen_;  // by index; few terms ever meet at one index
};

// ---- Leader Completeness (Raft §3.6): what is committed is in the log of every later leader. And the
// commit rule (§3.6.2): a leader decides only by counting copies of an entry of its own term, and
// only when a majority of disks holds it.

// `node` was just elected with `log`. Throws Violation unless that holds all that was committed in
// `term` and the terms before it.
void CheckLeaderIsComplete(NodeId node, Term term, const LogShadow& log,
                           const CanonicalLog& canonical);

// `node` has just been the first to commit everything in (before, canonical.last_index()].
// `membership` is the one that it counts by, `durable` the logs on all disks, by id, also of nodes
// that are down. Throws Violation if the node does not lead `term`, if the last entry is not of
// that term, or if any entry is not on a majority of the disks.
void CheckCommitIsOnAQuorum(NodeId node, bool leads, Term term, Index before,
                            const CanonicalLog& canonical, const raft::Membership& membership,
                            const std::vector<const LogShadow*>& durable);

// ---- Nothing is promised before it is durable: every message that a node sends is compared with what
// its disk holds at that moment.

// The sender's disk holds `durable`, and its state.db everything up to `checkpoint`.
// Throws Violation
//   - if a vote is granted that is not on disk in its term;
//   - if an append or a snapshot is acknowledged in a term that is not on disk, or beyond what is.
void CheckPromise(const raft::Message& message, const LogShadow& durable, Index checkpoint);

// ---- What a leader believes of a follower's log is so: the other half of CheckPromise(), which looks at
// what is said.

// `leader` leads `term` and counts `entry` as stored by `follower`, whose disk holds `durable`, and
// whose state.db everything up to `checkpoint`. Throws Violation if the entry is not there. One
// that has a later term on disk is its leader's no more.
void CheckAcknowledged(NodeId leader, Term term, NodeId follower, raft::LogPosition entry,
                       const LogShadow& durable, Index checkpoint);

// ---- A leader counts a round of heartbeats as answered by those only who have heard of it: that it
// still leads, that its reads are fresh, and its lease rest on that. An answer to something older,
// also of an earlier term that the same node led, says nothing about the round.

// What one follower has heard.
class HeardRounds {
 public:
  // It follows the leader of `term`, and has heard of its `round`.
  void Heard(Term term, std::uint64_t round);

  // `leader` leads `term`, and counts `round` as answered by the `follower` whose object this is.
  // Throws Violation if it has not heard of it.
  void CheckCounted(NodeId leader, Term term, NodeId follower, std::uint64_t round) const;

 private:
  Term term_;
  std::uint64_t round_ = 0;  // the last one of term_
};

// ---- Replicas that have applied the same entries hold the same state: equal digests at equal applied
// index, over everything that any replica ever was.

class Digests {
 public:
  // `node` has this state now. Throws Violation if some node had another one at the same index.
  void Applied(NodeId node, const kv::Summary& summary);

 private:
  struct Seen {
    NodeId node;  // the first
    kv::Summary summary;
  };
  std::vector<std::optional<Seen>> seen_;  // by applied index
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_RAFT_SAFETY_H_
