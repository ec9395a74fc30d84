// What a server notices, for logs, metrics and probes. Nothing is decided by these.

#ifndef LOCKSTEP_CORE_RAFT_EVENT_H_
#define LOCKSTEP_CORE_RAFT_EVENT_H_

#include <cstdint>
#include <string>

#include "core/types.h"

namespace lockstep::raft {

enum class Role : std::uint8_t { kFollower = 1, kPreCandidate, kCandidate, kLeader };

struct Event {
  enum class Kind : std::uint8_t {
    kBecameFollower = 1,  // of a later term; peer: its leader, if known
    kBecamePreCandidate,
    kBecameCandidate,
    kBecameLeader,
    kSteppedDown,        // was leader; reason; text: why
    kLeaderChanged,      // peer: the leader of this term, now known
    kTruncatedLog,       // index: the first entry that was removed
    kCompactedLog,       // index: the last entry that was removed
    kSnapshotResumed,    // peer, index: it goes on with a part that is not the first
    kSnapshotReplaced,   // peer, index: the log is too long to wait for it; a newer one follows
    kSnapshotSent,       // peer, index: the last part
    kSnapshotInstalled,  // index
    kSnapshotRejected,   // peer, index; text: why
    kCheckpointStored,   // index
    kMembershipChanged,  // index: of the entry, committed or not; text: the members
    kTransferBegan,      // peer: who is to lead
    kTransferEnded,      // peer; reason: kLeadsNoMore, if another leads; text: how
    kExpelled,           // this node is no member any more; text: why
    kOtherCluster,       // peer: its cluster was founded apart from this node's; text: how it shows
    kShortOfSpace,       // its disk has no room for more data; text: what is left
    kHasSpace,           // and now it has
    kHistoryDropped,  // index: of a compaction for want of space that this leader proposes; text: why
    kCheckpointStalled,  // it blocks writes, so this leader begins a transfer; text: for how long
    kSessionsEvicted,    // index: of the last entry that closes one; text: how many, and why
    kPeerTooOld,  // peer: it runs an older release than the previous one, and is ignored; text: what to do
  };
  // Why, for programs: texts are for people.
  enum class Reason : std::uint8_t {
    kOther = 0,
    kLaterTerm,
    kNoQuorum,     // answered for an election timeout
    kStalledDisk,  // this node's
    kNoVoter,      // any more is this node
    kLeadsNoMore,
  };
  Kind kind = Kind::kBecameFollower;
  Term term;
  NodeId peer;
  Index index;
  std::string text;
  Reason reason = Reason::kOther;
};

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_EVENT_H_
