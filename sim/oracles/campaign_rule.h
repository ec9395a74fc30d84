// A node that hears from a leader, or has just given its vote, does not campaign: an election
// timeout passes first, on the node's own clock (Raft §3.4), unless that leader refuses connections. A node that has heard from no leader
// for that long must take the term of a candidate.

#ifndef LOCKSTEP_SIM_ORACLES_CAMPAIGN_RULE_H_
#define LOCKSTEP_SIM_ORACLES_CAMPAIGN_RULE_H_

#include <algorithm>
#include <optional>

#include "core/types.h"

namespace lockstep::sim {

// Checks one node. Times are readings of its clock. Where that has stepped back, a node may go by what
// it showed before or by what it shows now, and the benefit of the doubt is its own.
class CampaignRule {
 public:
  CampaignRule(NodeId node, Duration election_timeout)
      : node_(node), election_timeout_(election_timeout) {}

  // The node is told the time. What follows happens then.
  void Now(Instant now) {
    now_ = now;
    latest_ = std::max(latest_, now);
  }

  // A message of the leader of its term has arrived, or it has voted for another (leader 0).
  void Heard(NodeId leader = {}) { heard_ = Moment{now_, latest_, leader, election_timeout_}; }

  // If `peer` is that leader, `silence` is enough from now on.
  void Suspects(NodeId peer, Duration silence) {
    if (heard_.has_value() && heard_->leader == peer) {
      heard_->patience = silence;
    }
  }

  // It begins a pre-election. Throws Violation if it should have waited.
  void Campaigns() const;

  // A candidate has asked for its vote in `asked`, and the node is in term `current` now. Throws
  // Violation if it has not even taken the term, though it hears from no leader, or the leader
  // wants it to (§3.10).
  void Asked(Term asked, Term current, bool transfer) const;

 private:
  struct Moment {
    Instant now;
    Instant latest;
    NodeId leader;
    Duration patience;
  };

  NodeId node_;
  Duration election_timeout_;
  Instant now_;
  Instant latest_;  // reading so far
  std::optional<Moment> heard_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_ORACLES_CAMPAIGN_RULE_H_
