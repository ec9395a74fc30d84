// The output of a raft::Node: all that its owner must write, send and report.

#ifndef LOCKSTEP_CORE_RAFT_EFFECTS_H_
#define LOCKSTEP_CORE_RAFT_EFFECTS_H_

#include <optional>
#include <string>
#include <vector>

#include "core/raft/event.h"
#include "core/raft/membership.h"
#include "core/raft/message.h"
#include "core/raft/reads.h"
#include "core/types.h"

namespace lockstep::raft {

// The outcome of a leadership transfer.
struct TransferEnded {
  NodeId target;
  bool moved = false;  // this node has stepped down; `target` need not have won
  bool asked = false;  // TimeoutNow was sent, so `target` may still campaign
  std::string why;     // the error, unless `moved`
};

struct NodeEffects {
  std::optional<Write> write;
  std::vector<Message> messages;
  std::vector<ReadyReads> ready_reads;
  std::vector<RequestId> refused_reads;  // the leader has changed, or does not respond
  bool view_unused = false;              // the read view of the snapshot can be closed
  std::vector<PartWanted> parts_wanted;  // each needs a PartRead(), in this order
  // The owner stores these in order, and calls PartStored() for each. A snapshot's first chunk replaces all stored
  // ones. With the last chunk, the owner installs the snapshot and calls SnapshotInstalled() instead; until then the
  // node accepts no entries and does not campaign. PartRejected() reports a failure of either step.
  std::vector<SnapshotPart> received_parts;
  bool received_unused = false;  // all stored chunks, including these, can be deleted
  std::optional<TransferEnded> transfer_ended;
  // The latest configuration, committed or not, if it has changed. It names the peers to connect to.
  std::optional<MembershipAt> membership;
  // The reason why this node is no longer a member. It does nothing from now on.
  std::optional<std::string> expelled;
  // The leader's report that this log lacks acknowledged entries. The node must not continue with these files.
  std::optional<std::string> forgotten;
  std::vector<Event> events;
  std::vector<SpillJob> spill_jobs;
  Instant deadline = Instant::Never();
};

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_EFFECTS_H_
