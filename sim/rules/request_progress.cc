// Each read and command gets on, whatever the load. While nothing fails, it has reached the leader
// after an election timeout, and is answered soon after its node has applied what the leader had then.

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "core/kv/machine.h"
#include "sim/rules/rule.h"

namespace lockstep::sim {
namespace {

class RequestProgressRule : public NodeListener {
 public:
  explicit RequestProgressRule(const RuleContext& context) : context_(context) {}

  void Started(const SimNode&) override { waits_.clear(); }

  void RequestArrives(const SimNode& node, const Request& request) override {
    if (!std::holds_alternative<raft::MembershipChange>(request.body) &&
        !std::holds_alternative<TransferLeadership>(request.body) && LeaderOf(node) != nullptr) {
      waits_.insert_or_assign(
          request.id,
          Wait{.term = RaftOf(node).current_term(),
               .since = node.now(),
               .has_second_step = !std::holds_alternative<Read>(request.body) &&
                                  (context_.settings.auth != 0 ||
                                   request.credentials.proof != kv::Credentials::Proof::kNone)});
    }
  }

  void Answers(const SimNode&, const Reply& reply) override { waits_.erase(reply.id); }

  void Rested(const SimNode& node) override {
    const raft::Node* leader = waits_.empty() ? nullptr : LeaderOf(node);
    if (leader == nullptr || waits_.begin()->second.term != leader->current_term()) {
      waits_.clear();
      return;
    }
    const Duration timeout = Microseconds(context_.settings.election_timeout_us);
    for (auto& [id, wait] : waits_) {
      if (node.now() < wait.since + timeout) {
        continue;
      }
      if (wait.is_applied && std::exchange(wait.has_second_step, false)) {
        wait.is_applied = false;
        wait.needs.reset();
      }
      if (!wait.needs.has_value()) {
        wait.needs = leader->log().last_index();
      } else if (wait.is_applied) {
        Break("each request gets on", node,
              absl::StrCat("has not responded to request ", id.value,
                           ", but there is no fault and it applied index ", wait.needs->value,
                           ", the last that the request can need, ",
                           (node.now() - wait.since).ns / 1'000'000, " ms ago"));
      }
      if (node.replica().machine().applied_index() >= *wait.needs) {
        wait.is_applied = true;
        wait.since = node.now();
      }
    }
  }

 private:
  struct Wait {
    Term term;
    SimTime since;                    // it came, or what it needs was applied
    std::optional<Index> needs = {};  // at most
    bool is_applied = false;
    bool has_second_step =
        false;  // a command may first wait for a read that confirms its permissions
  };

  // Of the node, if nothing is wrong and nothing but the log can hold a request up; else null.
  const raft::Node* LeaderOf(const SimNode& node) const {
    const Settings& settings = context_.settings;
    const raft::Node& raft = RaftOf(node);
    if (settings.link_bytes_per_second != 0 || settings.upgrade != 0 || raft.AwaitsVersion() ||
        context_.judge.WasAnother() ||
        !context_.quiet.HasLasted(Microseconds(4 * settings.election_timeout_us), node.now())) {
      return nullptr;
    }
    for (const auto& each : context_.nodes) {
      if (each->id() == raft.leader() && each->running()) {
        const raft::Node& leader = RaftOf(*each);
        const bool leads =
            leader.role() == Role::kLeader && leader.current_term() == raft.current_term();
        return leads && leader.membership().membership.Find(node.id()) != nullptr ? &leader
                                                                                  : nullptr;
      }
    }
    return nullptr;
  }

  const RuleContext context_;
  std::map<RequestId, Wait> waits_;
};

}  // namespace

Rule MakeRequestProgressRule(const RuleContext& context) {
  return std::make_unique<RequestProgressRule>(context);
}

}  // namespace lockstep::sim
