// Records what peers have reported since this node started: their cluster, and the highest cluster version (`rules`)
// that they support. Nothing here survives a restart.

#ifndef LOCKSTEP_CORE_RAFT_MEMBERSHIP_CLAIMS_H_
#define LOCKSTEP_CORE_RAFT_MEMBERSHIP_CLAIMS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "core/types.h"

namespace lockstep::raft {

class MembershipClaims {
 public:
  // A node of another cluster that uses a member's node ID.
  struct Stranger {
    Incarnation incarnation;
    Origin origin;         // its cluster's UUID; 0 if absent or unknown
    std::string why;       // the evidence, for the operator
    bool says_so = false;  // it also refuses this node as foreign
    bool lasts = false;    // all its messages are refused, even those without evidence
    Instant met;           // when it was last seen
  };

  // Records that `peer` reported support for the version `rules` to this node, the leader of `term`.
  void ToldRules(NodeId peer, Term term, std::uint32_t rules);
  // Returns the version that `peer` reported in `term`, if any.
  std::optional<std::uint32_t> RulesOf(NodeId peer, Term term) const;

  // Records whether the latest message of `peer` came from a release before the previous one. Returns true if it did,
  // and that is new.
  bool SetTooOld(NodeId peer, bool is_too_old);
  bool IsTooOld(NodeId peer) const { return too_old_.contains(peer); }

  // Records a foreign node. Returns true if a warning is due: for a new incarnation, and then once a minute.
  bool Met(NodeId peer, Stranger node, Instant now);
  // Returns null unless this incarnation of `peer` is recorded as foreign.
  const Stranger* Find(NodeId peer, Incarnation incarnation) const;
  // Notes a message that is not foreign, and erases the record of any other incarnation of `peer`.
  void Heard(NodeId peer, Incarnation incarnation);
  const std::map<NodeId, Stranger>& strangers() const { return foreign_nodes_; }
  // Returns the foreign nodes seen within the last minute.
  std::map<NodeId, Stranger> StrangersOfLate(Instant now) const;

 private:
  struct Rules {
    Term term;
    std::uint32_t rules = 0;
  };
  struct Report {
    Incarnation incarnation;
    Instant at;
  };
  std::map<NodeId, Rules> rules_;
  std::set<NodeId> too_old_;  // at most kMembersMax
  // Heard() does not erase these: a member and a foreign node with its ID may send alternately.
  std::map<NodeId, Report> last_reports_;
  std::map<NodeId, Stranger> foreign_nodes_;  // at most kMembersMax
};

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_MEMBERSHIP_CLAIMS_H_
