// A node responds to a command or a query for the user's state machine as the model does (sim/oracles/plain_machine.h).

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <variant>

#include "absl/strings/str_cat.h"
#include "core/kv/requests.h"
#include "sim/rules/rule.h"
#include "sim/trace/user_text.h"

namespace lockstep::sim {
namespace {

kv::TransactionResult WithoutReason(kv::TransactionResult result) {
  if (!result.succeeded && kv::OutputOf(result) != nullptr) {
    result.results = kv::InvocationResult(false, "").results;
  }
  return result;
}

std::string Words(const kv::TransactionResult& result) {
  const Bytes* const output = kv::OutputOf(result);
  return absl::StrCat(result.succeeded && output != nullptr ? Quoted(output->view()) : "a failure",
                      " at revision ", result.revision.value);
}

class StateMachineRule : public NodeListener {
 public:
  explicit StateMachineRule(const RuleContext& context) : judge_(context.judge) {}

  void Started(const SimNode&) override { requests_.clear(); }

  void RequestArrives(const SimNode&, const Request& request) override {
    const auto* command = std::get_if<kv::Transact>(&request.body);
    const auto* read = std::get_if<Read>(&request.body);
    if (command != nullptr || (read != nullptr && read->query)) {
      requests_.insert_or_assign(request.id, request);
    }
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    if (effects.cannot_apply.has_value()) {
      Break("nodes have their state machine", node,
            "was started with the state machine, but says that " + *effects.cannot_apply);
    }
  }

  void Answers(const SimNode& node, const Reply& reply) override {
    const auto request = requests_.extract(reply.id);
    if (request.empty() || node.is_another() || judge_.HasSeenAlteredData()) {
      return;
    }
    const auto* executed = std::get_if<kv::CommandResult>(&reply.result);
    if (const auto* read = std::get_if<ReadResult>(&reply.result)) {
      CheckQuery(node, std::get<Read>(request.mapped().body).query->input, *read);
    } else if (executed != nullptr && std::holds_alternative<kv::TransactionResult>(*executed)) {
      judge_.exactly_once().Answered(node.id(), std::get<kv::Transact>(request.mapped().body),
                                     WithoutReason(std::get<kv::TransactionResult>(*executed)));
    }
  }

 private:
  void CheckQuery(const SimNode& node, const std::string& query, const ReadResult& result) const {
    const Reference& reference = judge_.exactly_once().reference();
    const kv::TransactionResult expected =
        reference.machine().Query(query, reference.store(), result.revision);
    if (WithoutReason(result.transaction) != expected) {
      Break("queries show what is committed", node,
            absl::StrCat("responded to the query ", Quoted(query), " with ",
                         Words(result.transaction), ", but the committed commands give ",
                         Words(expected)));
    }
  }

  const Judge& judge_;
  std::map<RequestId, Request> requests_;
};

}  // namespace

Rule MakeStateMachineRule(const RuleContext& context) {
  return std::make_unique<StateMachineRule>(context);
}

}  // namespace lockstep::sim
