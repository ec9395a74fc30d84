// A term exists only if somebody has campaigned in it: a pre-vote raises nobody's (§9.6).

#include <algorithm>
#include <memory>
#include <string>

#include "sim/rules/rule.h"

namespace lockstep::sim {
namespace {

class TermRule : public NodeListener {
 public:
  void Started(const SimNode& node) override {
    highest_ = std::max(highest_, RaftOf(node).current_term());
  }

  void EffectsTaken(const SimNode& node, const Effects&) override {
    const raft::Node& raft = RaftOf(node);
    if (raft.current_term() > highest_ && raft.voted_for() != raft.config().id) {
      Break("terms begin with a campaign", node,
            "is in term " + std::to_string(raft.current_term().value) +
                ", in which nobody has campaigned");
    }
    highest_ = std::max(highest_, raft.current_term());
  }

 private:
  Term highest_;
};

}  // namespace

Rule MakeTermRule() { return std::make_unique<TermRule>(); }

}  // namespace lockstep::sim
