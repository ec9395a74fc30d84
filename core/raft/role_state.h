// The volatile state that a raft::Node has in each role. A change of role discards it.

#ifndef LOCKSTEP_CORE_RAFT_ROLE_STATE_H_
#define LOCKSTEP_CORE_RAFT_ROLE_STATE_H_

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <variant>

#include "core/raft/learner_tracker.h"
#include "core/raft/progress.h"
#include "core/raft/reads.h"
#include "core/raft/round_times.h"
#include "core/raft/state_sink.h"
#include "core/raft/transfer_policy.h"
#include "core/types.h"

namespace lockstep::raft {

struct FollowerState {
  NodeId leader;            // 0 if not known
  Index matched;            // in this term, the log equals the leader's up to here
  Index acknowledged;       // the highest match reported to the leader
  std::uint64_t round = 0;  // the leader's latest round of heartbeats
  // The highest that the leader has sent. It may arrive before the entries that it commits.
  std::optional<Index> leader_commit = {};
};

struct PreCandidateState {
  std::set<NodeId> granted;
  // The votes of a timed-out candidacy in this term. Voters with slow disks respond late,
  // and their votes still count.
  std::set<NodeId> votes;
};

struct CandidateState {
  std::set<NodeId> granted;
  bool asked = false;  // the previous leader sent TimeoutNow
};

struct LeaderState {
  struct Transfer {
    NodeId target;
    Instant deadline;
    bool sent = false;  // TimeoutNow
  };

  std::map<NodeId, Progress> peers;
  Index first_own_index;  // of the no-op of this term
  std::uint64_t round = 0;
  Instant next_heartbeat;
  Reads reads;
  RoundTimes round_times{Duration()};
  bool lease_is_void = false;  // for the rest of the term
  Instant since;               // elected
  ClusterTime time_at_election;
  std::deque<std::pair<Index, Instant>> appended;  // not committed yet, with their append times
  std::uint64_t uncommitted_bytes = 0;
  LearnerTracker learners;
  std::map<NodeId, Incarnation> first_heard;  // the data directory ID in each first message
  std::optional<Transfer> transfer;
};

using RoleState = std::variant<FollowerState, PreCandidateState, CandidateState, LeaderState>;

// Writes the state for the model checker. `next_chunk` is when a leader may read its next snapshot chunk.
void SerializeRole(const RoleState& role, const Node& node, const PriorityPolicy& priorities,
                   Instant next_chunk, StateSink& sink);

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_ROLE_STATE_H_
