// A waiter for a lock or an election watches its predecessor's key from a revision at which that key still exists.
// Otherwise the deletion that it waits for has happened already.

#include <memory>
#include <variant>

#include "absl/strings/str_cat.h"
#include "sim/rules/rule.h"

namespace lockstep::sim {
namespace {

class WaiterRule : public NodeListener {
 public:
  explicit WaiterRule(const RuleContext& context) : context_(context) {}

  void WatchArrives(const SimNode& node, WatchStreamId, const WatchRequest& request) override {
    const auto* create = std::get_if<CreateWatch>(&request);
    // The names of all queues begin with "a-" (QueueName() in sim/users).
    if (create == nullptr || !create->without_puts || !create->keys.end.empty() ||
        !create->keys.key.starts_with("a-") || node.is_another() ||
        context_.judge.promises_are_void() || context_.judge.HasSeenAlteredData()) {
      return;
    }
    const Revision before = create->start == Revision() ? node.replica().machine().revision()
                                                        : create->start.Previous();
    const PlainStore& store = context_.judge.exactly_once().reference().store();
    if (before <= store.revision() && !store.Find(create->keys.key, before).has_value()) {
      Break("no waiter is forgotten", node,
            absl::StrCat("waits for the deletion of ", create->keys.key, " after revision ",
                         before.value, ", but that key does not exist at that revision"));
    }
  }

 private:
  const RuleContext context_;
};

}  // namespace

Rule MakeWaiterRule(const RuleContext& context) { return std::make_unique<WaiterRule>(context); }

}  // namespace lockstep::sim
