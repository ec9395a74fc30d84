// What one node's files amount to when a majority of its cluster is lost for good, and the files of
// a new cluster that begins with that: the databases' part of the disaster tool
// (server/node/datadir/recover.h).

#ifndef LOCKSTEP_STORAGE_RECOVERY_H_
#define LOCKSTEP_STORAGE_RECOVERY_H_

#include <functional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/kv/machine/revision_skip.h"
#include "core/kv/rows.h"
#include "core/raft/membership.h"
#include "core/raft/message.h"
#include "core/state_machine.h"
#include "core/stored_state.h"
#include "core/types.h"
#include "storage/identity.h"
#include "storage/node_store.h"
#include "storage/salvage.h"
#include "storage/sqlite/page_size.h"

namespace lockstep::storage {

// Others may have gone on from what this node has, and clients remember the indexes of entries, which name their
// sessions. The new cluster skips so many: what 100,000 writes a second use up in 115 days.
inline constexpr std::uint64_t kNumbersSkipped = 1'000'000'000'000;

// All entries of the log count as committed.
struct LastState {
  raft::Membership members;  // of the old cluster, as the node knows it
  raft::HardState hard_state;
  raft::LogPosition last;  // of the log
  Index applied;           // what was known to be committed, and applied for certain
  Revision revision;       // of the data by then
  kv::Image image;         // with all entries applied
  std::size_t keys = 0;    // in it
  // If it is set, `image` leaves out the rows of keys that state.db has, and this reads them.
  std::function<absl::Status(const TakeRow&)> read_stored = nullptr;
  Losses losses = {};        // by corrupt values, if the files were locked with Data::kIndex
  kv::SkipSource skip = {};  // the caller sets it, for the revision of the new cluster
};

// Takes what `files`, those in `folder`, held when they were locked; they must outlive the result. DataLoss, which names the
// folder, if they do not fit each other; FailedPrecondition if the node has never run, or if its log has commands for
// another state machine than `state_machine`.
absl::StatusOr<LastState> ReadLastState(NodeFiles* files, const std::string& folder,
                                        const StateMachineType* state_machine = nullptr);

// What a cluster begins with that goes on where `old` has ended, and has one voter: `node`, which
// is `member`. It is founded anew, with that member's incarnation for its origin. Numbers that the
// old cluster gave, or can have given without this node's knowledge, are not given again: it knows
// none of the old sessions, and what it holds keeps its revisions only where they were certain.
kv::Image BeginningOf(const LastState& old, NodeId node, raft::Member member);

// Makes the files of that voter in `folder`, which must exist and hold none. They are whole and
// durable when this returns success; before, they are worth nothing.
absl::Status MakeFilesOf(const LastState& old, const Identity& identity, const raft::Member& member,
                         const std::string& folder, const std::string& vfs,
                         std::uint64_t page_bytes = kPageBytesDefault);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_RECOVERY_H_
