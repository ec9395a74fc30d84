// Checks the results and the audit records of commands.

#include <map>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/kv/auth/audit.h"
#include "core/kv/codec.h"
#include "sim/check/checker.h"

namespace lockstep::sim {
namespace {

// The result of a command is that of a committed entry, and a node can apply every entry.
class CommandChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { commands_.clear(); }

  void RequestArrives(const SimNode&, const Request& request) override {
    if (std::optional<kv::Command> command = CommandOf(request); command.has_value()) {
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
    if ((error != nullptr && *error >= kv::CommandError::kNoCredentials) || !HasReference(node) ||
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

// The action, subject and detail of a successful command's audit record. Empty if it gets none.
std::string AdminRecordOf(const kv::Command& command) {
  if (const auto* const compact = std::get_if<kv::Compact>(&command)) {
    return absl::StrCat("compact ", compact->revision.value, " ");
  }
  if (const auto* const set = std::get_if<kv::SetAlarm>(&command)) {
    return absl::StrCat(set->is_active ? "alarm-raise " : "alarm-disarm ",
                        set->alarm.type == kv::Alarm::Type::kCorrupt ? "CORRUPT " : "NOSPACE ");
  }
  const auto* const change = std::get_if<kv::AuthChange>(&command);
  if (change == nullptr) {
    return "";
  }
  const auto& [key, end, type] = change->permission;
  constexpr const char* kTypes[] = {"read ", "write ", "readwrite "};
  const bool grants = change->action == kv::AuthChange::Action::kGrantPermission;
  return absl::StrCat(kv::NameOf(change->action), " ",
                      change->user.empty() ? change->role + " " : change->user + " " + change->role,
                      grants ? kTypes[static_cast<int>(type)] : "",
                      end.empty() ? key : "[" + key + ", " + end + ")");
}

// Each applied entry gets a record for each key that it changes, and one if it administers the cluster.
class AuditChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode& node) override {
    checked_ = node.replica().machine().applied_index();
    records_.clear();
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    if (!node.config().audits || !HasReference(node) || judge_.promises_are_void() ||
        judge_.HasSeenAlteredData()) {
      return;
    }
    if (HasEvent(effects, raft::Event::Kind::kSnapshotInstalled)) {
      checked_ = node.replica().machine().applied_index();
    }
    for (const auto& [index, revision, user, action, subject, detail] : effects.audit) {
      records_[index].push_back(
          absl::StrCat(revision.value, " ", user, " ", action, " ", subject, " ", detail));
    }
    while (checked_ < node.replica().machine().applied_index()) {
      checked_ = checked_.Next();
      if (const std::vector<std::string> expected = Expected(checked_);
          records_[checked_] != expected) {
        Fail("audit-log", node, "recorded {", absl::StrJoin(records_[checked_], "; "),
             "} for index ", checked_, ", but should record {", absl::StrJoin(expected, "; "), "}");
      }
      records_.erase(checked_);
    }
  }

 private:
  std::vector<std::string> Expected(Index index) const {
    const Reference::Sender& sender = reference().SenderAt(index);
    std::vector<std::string> expected;
    for (const ModelStore::Change& change : reference().ChangesBy(index)) {
      const std::string action = change.id.revision <= sender.revision_after_expiries
                                     ? " expire"
                                     : sender.user + (change.key_value ? " put" : " delete");
      expected.push_back(absl::StrCat(change.id.revision.value, " ", action, " ", change.key, " "));
    }
    const std::optional<kv::CommandResult>& result = reference().ResultAt(index);
    if (result.has_value() && !std::holds_alternative<kv::CommandError>(*result)) {
      kv::Credentials credentials;
      const std::string action = AdminRecordOf(
          kv::DecodeCommand(judge_.canonical().At(index).entry.payload.view(), &credentials)
              .value());
      if (!action.empty()) {
        expected.push_back(
            absl::StrCat(reference().RevisionAt(index).value, " ", sender.user, " ", action));
      }
    }
    return expected;
  }

  Index checked_;
  std::map<Index, std::vector<std::string>> records_;  // an entry may take several steps
};

}  // namespace

void Checkers::AddCommandCheckers() {
  AddToEach<CommandChecker>();
  AddToEach<AuditChecker>();
}

}  // namespace lockstep::sim
