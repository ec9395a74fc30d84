#include "sim/oracles/leftovers.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"

namespace lockstep::sim {

void Leftovers::PartStored(const raft::SnapshotPart& part, bool is_kept) {
  if (part.last_included == snapshot_ && part.offset < end_) {
    throw Violation("nothing is sent in vain",
                    absl::StrCat("node ", node_.value, " stored the chunk at offset ", part.offset,
                                 " of the snapshot at index ", snapshot_.index.value,
                                 ", but already had that snapshot up to offset ", end_),
                    {{.kind = Evidence::Kind::kStored, .node = node_}});
  }
  snapshot_ = is_kept ? part.last_included : raft::LogPosition();
  end_ = is_kept ? part.next : 0;
}

void Leftovers::Rested(raft::Role role, Index commit, bool reads, bool stores) const {
  const auto fail = [this](const std::string& what) {
    throw Violation("what nobody needs is removed",
                    "node " + std::to_string(node_.value) + " keeps " + what,
                    {{.kind = Evidence::Kind::kStored, .node = node_}});
  };
  if (has_view_ && !reads && role != raft::Role::kLeader) {
    fail("its snapshot view open, but is not the leader and sends no snapshot");
  }
  if (end_ > 0 && !stores && snapshot_.index <= commit) {
    fail(absl::StrCat("chunks of the snapshot at index ", snapshot_.index.value,
                      ", but no longer needs them with commit index ", commit.value));
  }
}

}  // namespace lockstep::sim
