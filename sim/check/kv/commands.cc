// The result of a command is that of a committed entry, and a node can apply every entry.

#include <map>
#include <optional>
#include <variant>

#include "sim/check/checker.h"

namespace lockstep::sim {
namespace {

class CommandChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { commands_.clear(); }

  void RequestArrives(const SimNode& node, const Request& request) override {
    if (std::optional<kv::Command> command = CommandOf(request);
        command.has_value() && !node.has_foreign_identity()) {
      commands_.insert_or_assign(request.id, *std::move(command));
    }
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    if (effects.cannot_apply.has_value()) {
      Fail("state-machine-contract", node, "should apply every entry, but says that ",
           *effects.cannot_apply);
    }
  }

  void Responds(const SimNode& node, const Reply& reply) override {
    const auto command = commands_.extract(reply.id);
    if (command.empty() || std::holds_alternative<Refusal>(reply.result)) {
      return;
    }
    const auto* const result = std::get_if<kv::CommandResult>(&reply.result);
    if (result == nullptr) {
      Fail<kAtResponse>("response-format", node,
                        "responded to a command with the result of a read");
    }
    const auto* const error = std::get_if<kv::CommandError>(result);
    if (error == nullptr && RaftOf(node).role() == Role::kFollower) {
      context_.probes.Count(Probe::kCommandForwarded);
    }
    // A denial needs no entry, and the workloads check it. A range may hold the key that alter-memory adds.
    if ((error != nullptr && *error >= kv::CommandError::kNoCredentials) ||
        judge_.HasSeenAlteredData()) {
      return;
    }
    const auto* const done = std::get_if<kv::TransactionResult>(result);
    judge_.exactly_once().Responded(
        node.id(), command.mapped(),
        done != nullptr && !done->succeeded ? WithoutReason(*done) : *result);
  }

 private:
  std::map<RequestId, kv::Command> commands_;
};

}  // namespace

void Checkers::AddCommandCheckers() { AddToEach<CommandChecker>(); }

}  // namespace lockstep::sim
