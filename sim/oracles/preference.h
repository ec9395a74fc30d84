// A leader gives way by itself, for a priority or for want of space, to somebody who can lead: else
// nobody writes while it tries, and it tries again and again.

#ifndef LOCKSTEP_SIM_ORACLES_PREFERENCE_H_
#define LOCKSTEP_SIM_ORACLES_PREFERENCE_H_

#include <map>

#include "core/raft/membership.h"
#include "core/raft/message.h"
#include "core/types.h"

namespace lockstep::sim {

bool Prefers(const raft::Membership& membership, NodeId node, NodeId other);

// Checks one node. Times are readings of its clock; one that steps back shows the node nothing new.
class Preference {
 public:
  Preference(NodeId node, Duration election_timeout)
      : node_(node), election_timeout_(election_timeout) {}

  // The node is told the time. What follows happens then.
  void Now(Instant now);

  // The node goes by `membership` and takes `leader` for the leader; 0: nobody.
  void Follows(NodeId leader, const raft::MembershipAt& membership);

  // The node says that it is short of space, or is so no more: then anybody else may lead.
  void SaysShort(bool is_short) {
    says_short_ = is_short;
    said_short_ = said_short_ || is_short;
  }

  // The node is told whether its disk has unlimited room.
  void SeesPlenty(bool has_plenty) {
    has_plenty_ = has_plenty;
    had_plenty_ = had_plenty_ && has_plenty;
  }

  // A step begins: one input, or several that a paused process handles at once. The order of its
  // events is not known.
  void StepBegins() {
    said_short_ = says_short_;
    had_plenty_ = has_plenty_;
  }

  // An operator, or a stalled checkpoint, asks for what the node may begin next.
  void Asked() { is_asked_ = true; }

  // What the node knows of whom it gives way to.
  struct Successor {
    NodeId node;
    bool has_all = false;      // that is committed
    bool is_short = false;     // of space, as it has said
    bool is_preferred = true;  // to the node
  };
  // The node, which leads `term`, begins to hand leadership over. Throws Violation if it does so by
  // itself, and should not.
  void Began(Term term, const Successor& successor);

  // The node has got an answer to a request for a vote.
  void Answered(NodeId from) { answered_[from] = latest_; }
  // The node follows a leader, and sends this request for a vote. Throws Violation if it says that
  // it would win, and has not heard from a majority.
  void Sends(const raft::RequestVote& request, const raft::Membership& membership);

 private:
  NodeId node_;
  Duration election_timeout_;
  Instant latest_;
  NodeId leader_;                       // the last one
  Index membership_;                    // that it goes by
  std::map<NodeId, Instant> lost_;      // those who led, and gave way to a less preferred one
  Instant asked_at_;                    // when it last asked for a sign of life
  std::map<NodeId, Instant> answered_;  // when each last gave one
  bool says_short_ = false;
  bool said_short_ = false;  // at some moment of this step
  bool has_plenty_ = true;
  bool had_plenty_ = true;  // all through this step
  bool is_asked_ = false;
  Term term_;  // in which it last gave way by itself
  Instant gave_way_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_ORACLES_PREFERENCE_H_
