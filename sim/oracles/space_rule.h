// A leader takes no command that adds data while its disk has less room than the reserve, or while
// so many voters have told it so of theirs that the others are no majority. Counted without the
// core's own arithmetic.

#ifndef LOCKSTEP_SIM_ORACLES_SPACE_RULE_H_
#define LOCKSTEP_SIM_ORACLES_SPACE_RULE_H_

#include <cstdint>
#include <map>

#include "core/disk_space.h"
#include "core/kv/types.h"
#include "core/raft/membership.h"
#include "core/types.h"

namespace lockstep::sim {

// Whether a branch of it puts something.
bool AddsData(const kv::Transaction& transaction);
inline bool AddsData(const kv::Transact& command) {
  return command.invocation.has_value() || AddsData(command.transaction);
}

// Checks one node.
class SpaceRule {
 public:
  SpaceRule(NodeId node, std::uint64_t reserve_bytes)
      : node_(node), reserve_bytes_(reserve_bytes) {}

  // The node is told what room there is.
  void Told(const DiskSpace& space);
  bool is_short() const { return is_short_; }

  // In `term`, which the node leads, `from` tells it whether its disk is short of space.
  void Heard(Term term, NodeId from, bool is_short);
  // A step begins: one input, or several that a process which stood still handles at once.
  void StepBegins() {
    if (before_ != others_) {
      before_ = others_;
    }
  }
  // Whether `other` was short of space all through the step: whatever the node did in it, it knew.
  bool IsShort(Term term, NodeId other) const {
    const auto says_so = [other](const std::map<NodeId, bool>& others) {
      const auto found = others.find(other);
      return found != others.end() && found->second;
    };
    return term == term_ && says_so(before_) && says_so(others_);
  }

  // The node leads `term`, goes by `membership`, and has appended a command that adds data. Throws
  // Violation if it should have refused it.
  void TookData(Term term, const raft::Membership& membership) const;

 private:
  NodeId node_;
  std::uint64_t reserve_bytes_;
  bool is_short_ = false;
  Term term_;                      // in which it was told
  std::map<NodeId, bool> others_;  // that are short
  std::map<NodeId, bool> before_;  // the same when the step began
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_ORACLES_SPACE_RULE_H_
