// A leader confirms reads in the order in which they came: its own overtake no follower's.

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "sim/rules/rule.h"

namespace lockstep::sim {
namespace {

class ReadOrderRule : public NodeListener {
 public:
  explicit ReadOrderRule(const RuleContext& context) : context_(context) {}

  void Started(const SimNode&) override {
    own_.clear();
    followers_.clear();
  }

  void RequestArrives(const SimNode&, const Request& request) override {
    if (std::holds_alternative<Read>(request.body)) {
      own_[request.id] = ++arrivals_;
    }
  }

  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    if (std::holds_alternative<raft::ReadIndex>(message.body) &&
        SenderOf(context_, node, message) != nullptr) {
      followers_.emplace(std::pair(message.term, message.from), ++arrivals_);
    }
  }

  void Sends(const SimNode&, const raft::Message& message, std::uint64_t) override {
    if (std::holds_alternative<raft::ReadIndexReply>(message.body)) {
      followers_.erase({message.term, message.to});
    }
  }

  void Answers(const SimNode& node, const Reply& reply) override {
    const auto own = own_.extract(reply.id);
    const auto* result = std::get_if<ReadResult>(&reply.result);
    if (own.empty() || result == nullptr || result->path != ReadPath::kQuorum) {
      return;
    }
    for (const auto& [asker, arrival] : followers_) {
      if (asker.first == RaftOf(node).current_term() && arrival < own.mapped()) {
        Break("reads take turns", node,
              absl::StrCat("served its own read (request ", reply.id.value,
                           "), but had not confirmed an earlier ReadIndex request of node ",
                           asker.second.value));
      }
    }
  }

 private:
  const RuleContext context_;
  std::uint64_t arrivals_ = 0;
  std::map<RequestId, std::uint64_t> own_;
  std::map<std::pair<Term, NodeId>, std::uint64_t> followers_;  // the first unanswered read of each
};

}  // namespace

Rule MakeReadOrderRule(const RuleContext& context) {
  return std::make_unique<ReadOrderRule>(context);
}

}  // namespace lockstep::sim
