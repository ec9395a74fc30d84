// The policies that decide when a leader transfers leadership, and to which voter.

#ifndef LOCKSTEP_CORE_RAFT_TRANSFER_POLICY_H_
#define LOCKSTEP_CORE_RAFT_TRANSFER_POLICY_H_

#include <cstdint>
#include <map>
#include <set>

#include "core/raft/state_sink.h"
#include "core/types.h"

namespace lockstep::raft {

class Node;

// Moves leadership to the voter with the highest priority, if that costs no availability.
//
// A follower that outranks its leader first probes the voters with a pre-vote in the current term, which each of them
// refuses. If a quorum responds, the follower could win an election. It then requests a transfer by sending the leader
// a pre-vote for the next term. A member that fails to win or keep leadership is passed over for an exponential
// backoff, which each node tracks from what it observes.
//
// Decides only; `node`, its owner, sends the messages. A member is "preferred" if it outranks any other.
class PriorityPolicy {
 public:
  explicit PriorityPolicy(Instant first_probe) : next_probe_(first_probe) {}

  // On a follower. Returns true if a probe is due, and begins it.
  bool BeginProbe(const Node& node);
  bool is_probing() const { return !probe_acks_.empty(); }
  // Returns true, and ends the probe, once a quorum has responded.
  bool CountProbeResponse(const Node& node, NodeId from);
  void CancelProbe() { probe_acks_.clear(); }

  // On a leader. No transfer begins in its first two election timeouts.
  void BecameLeader(const Node& node);
  void RecordTransferRequest(const Node& node, NodeId from);
  // Returns the up-to-date voter to which leadership should be transferred now, or 0. With `any`, priorities only
  // rank the candidates, and none has to have requested the transfer.
  NodeId ChooseTarget(const Node& node, bool any);

  // Backs the previous leader off if it outranks `leader`, since it would not have stepped down voluntarily.
  void ObserveLeader(const Node& node, NodeId leader);
  // Starts or extends the backoff of `member`, if it is preferred.
  void BackOff(const Node& node, NodeId member);

  // Writes the state for the model checker.
  void Serialize(const Node& node, StateSink& sink) const;
  void SerializeLeaderState(const Node& node, StateSink& sink) const;

 private:
  struct Backoff {
    Instant until;
    Duration length;
  };

  bool IsBackingOff(const Node& node, NodeId member) const;

  std::map<NodeId, Backoff> backoffs_;
  NodeId preferred_leader_;  // the last leader if it was preferred, else 0
  Instant next_probe_;
  std::set<NodeId> probe_acks_;  // includes this node during a probe
  Instant next_transfer_;
  std::map<NodeId, Instant> requests_;  // when each member last requested a transfer
};

// Returns the live voter with the longest log among the peers of the leader `node`, or 0. Free disk space breaks ties,
// then priority.
NodeId BestSuccessor(const Node& node);

// Whether BestSuccessor() has the entry at `stuck`, and may commit it with a voter that `node` does not reach.
bool SuccessorMayCommit(const Node& node, Index stuck);

// Why a node cannot store more data.
enum class Shortage : std::uint8_t { kNone, kQuota, kDisk };

// Decides what a leader does when members run out of space: transfer leadership, or refuse to add data.
// Followers report is_short() in their responses. `node` is the owner, and must be the leader.
class SpacePolicy {
 public:
  // Returns true if the disk has just become full.
  bool Set(Shortage shortage);
  Shortage shortage() const { return shortage_; }
  bool is_short() const { return shortage_ != Shortage::kNone; }

  // Whether the leader's disk is full while a quorum has space. A leader at the quota stays, because the others
  // reach the quota as soon as they have applied the same entries.
  bool WantsTransfer(const Node& node) const;
  // Whether the leader lacks space, or the voters that have space are no quorum.
  bool RefusesGrowth(const Node& node) const;

 private:
  bool QuorumHasSpace(const Node& node) const;

  Shortage shortage_ = Shortage::kNone;
};

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_TRANSFER_POLICY_H_
