// Keeps Raft from acting on messages of non-members: removed nodes, nodes that have lost their data, and foreign
// nodes, which belong to another cluster with the same name and node IDs.
//
// The proofs are a different cluster UUID (`origin`), a different data directory (`incarnation`), and messages or log
// entries that cannot occur within one cluster.

#ifndef LOCKSTEP_CORE_RAFT_FOREIGN_NODES_H_
#define LOCKSTEP_CORE_RAFT_FOREIGN_NODES_H_

#include <optional>
#include <set>
#include <string>

#include "core/raft/log.h"
#include "core/raft/membership_history.h"
#include "core/raft/message.h"
#include "core/types.h"

namespace lockstep::raft {

class Node;

class ForeignNodeDetector {
 public:
  struct Verdict {
    bool drop = false;
    std::optional<Refused::Reason> refusal;  // to send back, if the proof is certain
    std::string warning;                     // to log, unless empty
  };
  // Checks a message that `node` has received, and records a foreign sender in its `history`.
  Verdict Check(const Node& node, MembershipHistory& history, const Message& message);

  // Records that the log of `leader` contradicts the local one; 0 clears the record.
  void set_conflicting_leader(NodeId leader) { conflicting_leader_ = leader; }
  // Whether there is such a leader, and `current`, which may be 0, is not a different one.
  bool ConflictsWithLeader(NodeId current) const {
    return conflicting_leader_ != NodeId() &&
           (current == NodeId() || current == conflicting_leader_);
  }

  // The term in which the node first saw a committed origin, or 0.
  Term origin_since() const { return origin_since_; }

 private:
  Term origin_since_;
  NodeId conflicting_leader_;
};

// Returns why a node without data must neither campaign nor vote: one of its initial peers reports that it already
// belongs to a cluster. Returns "" otherwise.
std::string WhyBootstrapIsBlocked(const MembershipHistory& history, const Log& log);

// Whether `node` has no data, and lacks the pre-vote of an initial member (Config::unanimous_bootstrap).
bool AwaitsInitialMembers(const Node& node, const std::set<NodeId>& granted);

// Whether the message is addressed to `node` and comes from its cluster, and from a supported release. For code that
// reads messages outside Node.
bool IsOfThisCluster(const Message& message, const Node& node);

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_FOREIGN_NODES_H_
