// Decides what a leader does when members run out of space: transfer leadership, or refuse to add data.

#ifndef LOCKSTEP_CORE_RAFT_SPACE_POLICY_H_
#define LOCKSTEP_CORE_RAFT_SPACE_POLICY_H_

#include <cstdint>

namespace lockstep::raft {

class Node;

// Why a node cannot store more data.
enum class Shortage : std::uint8_t { kNone, kQuota, kDisk };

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

#endif  // LOCKSTEP_CORE_RAFT_SPACE_POLICY_H_
