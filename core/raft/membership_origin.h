// Tells the members of a node's own cluster from those of clusters that were founded apart from it,
// whatever their names and numbers; and what a leader writes so that this can be told.
//
// A leader proposes an origin in one configuration, and makes it the cluster's in the next, once
// the first is committed. From then on every later leader has the proposal in its log. So there are
// never two origins in the logs of one cluster, committed or not, and two that differ are a proof.

#ifndef LOCKSTEP_CORE_RAFT_MEMBERSHIP_ORIGIN_H_
#define LOCKSTEP_CORE_RAFT_MEMBERSHIP_ORIGIN_H_

#include <cstdint>
#include <optional>
#include <string>

#include "core/raft/log.h"
#include "core/raft/membership.h"
#include "core/raft/membership_history.h"
#include "core/raft/message.h"
#include "core/types.h"

namespace lockstep::raft {

// ---- Writing

// `committed` with the rules and the origin, or the proposal of one, that a leader with the files
// of `incarnation` adds once every member can apply commands by `rules`, and reads such
// configurations. Nullopt if there is nothing to add.
std::optional<Membership> WithOriginAndRules(const Membership& committed, Incarnation incarnation,
                                             std::uint32_t rules);

// Whether the cluster of this log, as far as it goes, was never asked to keep anything.
bool HoldsNoCommand(const Log& log);

// Why a node must not found a cluster by an election, or help another one to: a member of its list
// belongs to one already, and says so, and this node has nothing that anybody could miss. Empty if
// it may, or belongs to a cluster that was founded.
std::string WhyNotFounded(const MembershipHistory& history, const Log& log);

// ---- Reading

// What a node goes by when it gets a message.
struct OwnCluster {
  NodeId self;
  const MembershipHistory& history;
  const Log& log;
  Index commit_index;
  Term term;
  NodeId leader;  // of `term`; 0: not known
  // The origin was committed in this term or before, whatever the term of its entry. 0: it is not.
  Term origin_since;
};

// Why the sender belongs to another cluster, by the origins that the two know. Empty: they are the
// same, or one of them knows none.
std::string OtherByOrigin(const OwnCluster& own, const Message& message);

// The same by what else the two say of themselves. REQUIRES: the sender was not removed, and has
// the files of the member of its number, as far as either is known.
std::string OtherBySigns(const OwnCluster& own, const Message& message);

// The same by what the sender's log holds.
std::string OtherByLog(const OwnCluster& own, const Message& message);

// Whether the sender may never have been in one cluster with this node: neither an origin tells,
// nor has any leader written down that the member of its number has its files. A cluster takes
// every number below its own for that of a member that was removed, also of one that it never had:
// what such a sender says of that ends nobody.
bool MayBeStranger(const OwnCluster& own, const Message& message);

// Whether `message` comes from a log that lacks the committed origin, and asks for what nobody with
// such a log can have: leadership, a vote, or that this node gives up. It may be old, or of a
// cluster that was not founded yet; nothing is lost with it.
bool LacksOrigin(const OwnCluster& own, const Message& message);

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_MEMBERSHIP_ORIGIN_H_
