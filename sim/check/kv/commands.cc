// Checks the results, the permissions and the audit records of commands.

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/kv/auth/audit.h"
#include "core/kv/codec.h"
#include "core/kv/command/requests.h"
#include "sim/check/checker.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

// The result of a command is that of a committed entry, and a node can apply every entry.
class CommandChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode& node) override { commands_.erase(node.number()); }

  void RequestArrives(const SimNode& node, const Request& request) override {
    if (std::optional<kv::Command> command = CommandOf(request); command.has_value()) {
      if (IsUnrepeatable(*command)) {
        ++arrivals_[HashOf(*command)];
      }
      commands_[node.number()].insert_or_assign(request.id, *std::move(command));
    }
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    if (effects.cannot_apply.has_value()) {
      Fail("state-machine-contract", node, "should apply every entry, but says that ",
           *effects.cannot_apply);
    }
  }

  void Responds(const SimNode& node, const Reply& reply) override {
    const auto command = commands_[node.number()].extract(reply.id);
    if (!command.empty() && IsUnrepeatable(command.mapped()) && HasReference(node)) {
      CheckEntryCount(node, command.mapped());
    }
    if (command.empty() || std::holds_alternative<Refusal>(reply.result)) {
      return;
    }
    const auto* const result = std::get_if<kv::CommandResult>(&reply.result);
    if (result == nullptr) {
      Fail<kAtResponse>("response-format", node,
                        "responded to a command with the result of a read");
    }
    const auto* const error = std::get_if<Reason>(result);
    if (error == nullptr && RaftOf(node).role() == Role::kFollower) {
      context_.probes.Count(Probe::kCommandForwarded);
    }
    // A denial needs no entry, and the workloads check it. A range may hold the key that alter-memory adds.
    if ((error != nullptr && *error >= Reason::kNoCredentials) || !HasReference(node) ||
        judge_.HasSeenAlteredData()) {
      return;
    }
    if (std::holds_alternative<kv::RenewLease>(command.mapped())) {
      return;  // it has no entry, so leases.cc checks it
    }
    const auto* const done = std::get_if<kv::TransactionResult>(result);
    judge_.exactly_once().Responded(
        node.id(), command.mapped(),
        done != nullptr && !done->succeeded ? WithoutReason(*done) : *result);
  }

 private:
  static bool IsUnrepeatable(const kv::Command& command) {
    const auto* const transact = std::get_if<kv::Transact>(&command);
    return transact != nullptr && transact->session == SessionId() && kv::CanWrite(*transact);
  }
  static std::uint64_t HashOf(const kv::Command& command) {
    return kv::History::HashOf(IdentityOf(command));
  }

  // Without a session, only a client may repeat a write.
  void CheckEntryCount(const SimNode& node, const kv::Command& command) {
    const std::vector<Index>* const entries = reference().EntriesWith(command);
    if (entries != nullptr && entries->size() > 1 && entries->size() > arrivals_[HashOf(command)]) {
      Fail<kAtResponse>("exactly-once", node, "responded to a write that is in ", entries->size(),
                        " committed entries, the last at index ", entries->back(),
                        ", but the number of requests for it is ", arrivals_[HashOf(command)]);
    }
  }

  std::map<NodeId, std::map<RequestId, kv::Command>> commands_;  // by machine
  std::map<std::uint64_t, std::size_t> arrivals_;                // at any node, by HashOf()
};

// After each change of users or roles, a node permits what the model does, for the first keys that were granted. Few
// requests would meet a permission that a cache has kept too long.
class PermissionChecker : public Checker {
 public:
  using Checker::Checker;

  void StepDone(const SimNode& node) override {
    const kv::Machine& machine = node.replica().machine();
    const ModelAuth& model = reference().auth();
    if (model.revision == checked_ || machine.applied_index() != reference().last_index() ||
        machine.is_applying() || !HasReference(node) || judge_.promises_are_void()) {
      return;
    }
    checked_ = model.revision;
    for (const auto& [role, permissions] : model.roles) {
      for (const kv::Permission& permission : permissions) {
        if (!permission.key.empty() && keys_.size() < kKeysMax) {
          keys_.insert(permission.key);
        }
      }
    }
    for (const auto& [user, account] : model.users) {
      for (const std::string& key : keys_) {
        Compare(node, user, {Need::kRead, {key, ""}});
        Compare(node, user, {Need::kWrite, {key, ""}});
      }
    }
  }

 private:
  static constexpr std::size_t kKeysMax = 16;

  void Compare(const SimNode& node, const std::string& user, const Need& need) const {
    using Type = kv::Permission::Type;
    const bool reads = need.kind == Need::kRead;
    const bool permits = node.replica().machine().auth().Permits(
        user, reads ? Type::kRead : Type::kWrite, need.keys.key, "");
    if (permits != reference().auth().Covers(user, need)) {
      Fail("reference-state", node, permits ? "lets " : "does not let ", Quoted(user),
           reads ? " read " : " write ", Quoted(need.keys.key), ", contrary to the user's roles");
    }
  }

  std::uint64_t checked_ = 0;  // the revision of the model's auth state
  std::set<std::string> keys_;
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
  std::string limits;
  for (const auto& [limit, value] : change->limits) {
    absl::StrAppend(&limits, limits.empty() ? "" : " ", Name(limit), "=",
                    value == kv::kNoLimit ? "none" : absl::StrCat(value));
  }
  const auto& [key, end, type] = change->permission;
  constexpr const char* kTypes[] = {"read ", "write ", "readwrite "};
  const bool grants = change->action == kv::AuthChange::Action::kGrantPermission;
  return absl::StrCat(kv::NameOf(change->action), " ",
                      change->user.empty() ? change->role + " " : change->user + " " + change->role,
                      grants ? kTypes[static_cast<int>(type)] : "",
                      end.empty() ? key : "[" + key + ", " + end + ")", limits);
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
    if (reference().ModeAt(index) != kv::ClusterMode::kActive &&
        !reference().ChangesBy(index).empty()) {
      return expected;  // the source has recorded who made these changes
    }
    for (const ModelStore::Change& change : reference().ChangesBy(index)) {
      const std::string action = change.id.revision <= sender.revision_after_expiries
                                     ? " expire"
                                     : sender.user + (change.key_value ? " put" : " delete");
      expected.push_back(absl::StrCat(change.id.revision.value, " ", action, " ", change.key, " "));
    }
    const std::optional<kv::CommandResult>& result = reference().ResultAt(index);
    if (result.has_value() && !std::holds_alternative<Reason>(*result)) {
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
  AddToAll<CommandChecker>();
  AddToEach<PermissionChecker>();
  AddToEach<AuditChecker>();
}

}  // namespace lockstep::sim
