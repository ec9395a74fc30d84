#include "sim/oracles/leftovers.h"

#include <string>

#include "sim/base/violation.h"

namespace lockstep::sim {

void Leftovers::PartStored(const raft::SnapshotPart& part, bool is_kept) {
  if (part.last_included == snapshot_ && part.offset < end_) {
    throw Violation("nothing is sent in vain",
                    "node " + std::to_string(node_.value) + " stores the part at offset " +
                        std::to_string(part.offset) + " of a snapshot that it has up to " +
                        std::to_string(end_),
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
    fail("what snapshots were read from, and sends none");
  }
  if (end_ > 0 && !stores && snapshot_.index <= commit) {
    fail("parts of a snapshot that ends at index " + std::to_string(snapshot_.index.value) +
         ", and has all of it");
  }
}

}  // namespace lockstep::sim
