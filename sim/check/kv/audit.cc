// Checks a node's audit records against the model.

#include "core/kv/auth/audit.h"

#include <map>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/kv/codec.h"
#include "sim/check/checker.h"

namespace lockstep::sim {
namespace {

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
    if (!node.config().audits || node.has_foreign_identity() || judge_.promises_are_void() ||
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
             "} for index ", checked_.value, ", but should record {", absl::StrJoin(expected, "; "),
             "}");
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

void Checkers::AddAuditCheckers() { AddToEach<AuditChecker>(); }

}  // namespace lockstep::sim
