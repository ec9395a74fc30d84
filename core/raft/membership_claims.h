// What others have said to this node, in this life, of the clusters that they belong to and of what
// they can read. Nothing that must outlast a restart rests on it.

#ifndef LOCKSTEP_CORE_RAFT_MEMBERSHIP_CLAIMS_H_
#define LOCKSTEP_CORE_RAFT_MEMBERSHIP_CLAIMS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "core/types.h"

namespace lockstep::raft {

class MembershipClaims {
 public:
  // Somebody who uses a member's number and belongs to another cluster.
  struct Stranger {
    Incarnation incarnation;
    Origin origin;         // of its cluster; 0: that has none, or it was not told
    std::string why;       // that is known
    bool says_so = false;  // it refuses this node for the same reason
    bool lasts = false;    // it is refused whatever it says: not every message shows what it is
    Instant met;           // last
  };

  // `peer` has said in `term`, while this node led, that it can apply commands by `rules`.
  void ToldRules(NodeId peer, Term term, std::uint32_t rules);
  // Nullopt if it has said nothing in `term`.
  std::optional<std::uint32_t> RulesOf(NodeId peer, Term term) const;

  // Keeps what is known of a stranger. True if the operator is to be told: it is a new one, or that
  // was long ago.
  bool Met(NodeId peer, Stranger stranger, Instant now);
  // Null if whoever has the files of `incarnation` was not found to be one.
  const Stranger* Find(NodeId peer, Incarnation incarnation) const;
  // Another one uses the number: what was known of the one before is worth nothing.
  void Heard(NodeId peer, Incarnation incarnation);
  const std::map<NodeId, Stranger>& strangers() const { return strangers_; }
  // Those that were met within the last minute: who is gone troubles nobody.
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
  // Not erased by Heard(): a member and a stranger with its ID may send in turns.
  std::map<NodeId, Report> last_reports_;
  std::map<NodeId, Stranger> strangers_;  // not without end
};

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_MEMBERSHIP_CLAIMS_H_
