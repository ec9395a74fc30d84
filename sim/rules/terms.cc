// A term exists only if somebody has campaigned in it: a pre-vote raises nobody's (§9.6).

#include <algorithm>
#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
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
            absl::StrCat("is in term ", raft.current_term().value,
                         ", but the highest term in which any node has campaigned is ",
                         highest_.value));
    }
    highest_ = std::max(highest_, raft.current_term());
  }

 private:
  Term highest_;
};

}  // namespace

Rule MakeTermRule() { return std::make_unique<TermRule>(); }

}  // namespace lockstep::sim
