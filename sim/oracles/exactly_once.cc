#include "sim/oracles/exactly_once.h"

#include <algorithm>
#include <optional>

#include "core/kv/codec.h"
#include "core/kv/requests.h"
#include "sim/base/violation.h"

namespace lockstep::sim {
namespace {

std::string Words(const std::optional<kv::KeyValue>& key_value) {
  if (!key_value.has_value()) {
    return "absent";
  }
  return "\"" + std::string(key_value->value) + "\" of revision " +
         std::to_string(key_value->mod_revision.value) + ", version " +
         std::to_string(key_value->version);
}

std::string Words(const std::optional<kv::LeaseInfo>& lease) {
  return !lease.has_value() ? "no such lease"
                            : "lease " + std::to_string(lease->lease.value) + " with " +
                                  std::to_string(lease->keys.size()) + " keys, which ends at " +
                                  std::to_string(lease->ends.value) + " ns";
}

std::string Words(const kv::Command& command) {
  const auto* transact = std::get_if<kv::Transact>(&command);
  if (transact == nullptr) {
    return "a command of a session, of a lease or of history";
  }
  if (transact->session == SessionId()) {
    return "a command outside any session";
  }
  return "sequence " + std::to_string(transact->sequence) + " of session " +
         std::to_string(transact->session.value);
}

// After `applied`, a node holds what it should not, because of the entry at `index` or of one before.
Violation Differs(NodeId node, Index index, Index applied, const std::string& held,
                  const std::string& expected) {
  return Violation("state is what was committed",
                   "node " + std::to_string(node.value) + " holds " + held + " after index " +
                       std::to_string(applied.value) + ", where executing each entry once gives " +
                       expected,
                   {{.kind = Evidence::Kind::kApplied, .node = node, .index = applied},
                    {.kind = Evidence::Kind::kAppended, .node = node, .index = index}});
}

}  // namespace

void ExactlyOnce::Committed(const CanonicalLog& canonical, SimTime now) {
  while (executed_ < canonical.last_index()) {
    executed_ = executed_.Next();
    committed_at_.push_back(std::max(now, committed_at_.back() + Duration{1}));
    reference_.Apply(canonical.At(executed_).entry);
  }
}

void ExactlyOnce::Applied(NodeId node, Index before, const kv::Machine& machine) const {
  const Index applied = machine.applied_index();
  for (Index index = before.Next(); index <= applied; index = index.Next()) {
    for (const PlainStore::Change& change : reference_.ChangesBy(index)) {
      const std::string& key = change.key;
      const std::optional<kv::KeyValue> expected = reference_.At(key, applied);
      std::optional<kv::KeyValue> held;
      if (const kv::Version* const version = machine.store().history().Find(key)) {
        // Looking must not change what is cached. A value that is only on disk is judged when it is read.
        held = version->ToKeyValue(/*with_value=*/false);
        if (version->has_value()) {
          held->value = version->value();
        } else if (expected.has_value() && expected->value.size() == version->value_size()) {
          held->value = expected->value;
        }
      }
      if (held != expected) {
        throw Differs(node, index, applied, "key \"" + key + "\" as " + Words(held),
                      Words(expected));
      }
    }
  }
  if (machine.revision() != reference_.RevisionAt(applied)) {
    throw Differs(node, applied, applied, "revision " + std::to_string(machine.revision().value),
                  std::to_string(reference_.RevisionAt(applied).value));
  }
  // Whoever commits an entry first has applied no more than the reference.
  if (applied == reference_.last_index()) {
    CheckOthers(node, machine);
  }
}

// All that a store holds beside its keys.
void ExactlyOnce::CheckOthers(NodeId node, const kv::Machine& machine) const {
  const Index applied = machine.applied_index();
  const PlainStore& store = reference_.store();
  const Revision compacted = machine.store().history().compacted();
  if (compacted != store.compacted()) {
    throw Differs(node, applied, applied,
                  "a history from revision " + std::to_string(compacted.value) + " on",
                  std::to_string(store.compacted().value));
  }
  if (machine.store().leases().size() != store.leases().size()) {
    throw Differs(node, applied, applied,
                  std::to_string(machine.store().leases().size()) + " leases",
                  std::to_string(store.leases().size()));
  }
  if (const std::string held = reference_.auth().DifferenceFrom(machine.auth(), true);
      !held.empty()) {
    throw Differs(node, applied, applied, held, "those of the model");
  }
  if (machine.ListSessions() != reference_.sessions()) {
    throw Differs(node, applied, applied, std::to_string(machine.session_count()) + " sessions",
                  "others");
  }
  for (const auto& [id, lease] : store.leases()) {
    const kv::LeaseInfo expected{.lease = id,
                                 .time_to_live = lease.time_to_live,
                                 .ends = PlainStore::EndOf(lease),
                                 .keys = store.KeysOf(id)};
    const std::optional<kv::LeaseInfo> held = machine.FindLease(id);
    if (held != expected) {
      throw Differs(node, applied, applied, Words(held), Words(expected));
    }
  }
}

// The answer, and the entries that hold the command.
std::vector<Evidence> ExactlyOnce::AnswerEvidence(NodeId node, const kv::Command& command) const {
  std::vector<Evidence> evidence = {{.kind = Evidence::Kind::kAnswered, .node = node}};
  const std::vector<Index>* entries = reference_.EntriesWith(command);
  for (std::size_t i = 0; entries != nullptr && i < entries->size(); ++i) {
    evidence.push_back({.kind = Evidence::Kind::kAppended, .index = (*entries)[i]});
  }
  return evidence;
}

void ExactlyOnce::Answered(NodeId node, const kv::Command& command,
                           const kv::CommandResult& result) const {
  const auto* transact = std::get_if<kv::Transact>(&command);
  const auto* done = std::get_if<kv::TransactionResult>(&result);
  // What only reads may be executed again: then any of its executions gave the answer.
  if (transact != nullptr && transact->session != SessionId() && done != nullptr &&
      kv::CanWrite(*transact)) {
    const Reference::Execution* executed =
        reference_.ExecutedInSession(transact->session, transact->sequence);
    if (executed == nullptr || executed->result != *done) {
      throw Violation("exactly once",
                      "node " + std::to_string(node.value) + " has answered " + Words(command) +
                          (executed == nullptr ? ", which no committed entry has executed"
                                               : " differently from its one execution"),
                      AnswerEvidence(node, command));
    }
    return;
  }
  const std::vector<Index>* entries = reference_.EntriesWith(command);
  const bool known = entries != nullptr &&
                     std::any_of(entries->begin(), entries->end(),
                                 [&](Index index) { return reference_.ResultAt(index) == result; });
  if (!known) {
    throw Violation("answers are committed",
                    "node " + std::to_string(node.value) + " has answered " + Words(command) +
                        " with a result that no committed entry has given",
                    AnswerEvidence(node, command));
  }
}

Index ExactlyOnce::ExecutionOf(const kv::Transact& command) const {
  if (command.session != SessionId()) {
    const Reference::Execution* executed =
        reference_.ExecutedInSession(command.session, command.sequence);
    return executed == nullptr ? Index() : executed->index;
  }
  const std::vector<Index>* entries = reference_.EntriesWith(command);
  return entries == nullptr ? Index() : entries->front();
}

const kv::TransactionResult* ExactlyOnce::ResultOf(const kv::Transact& command) const {
  const Index executed = ExecutionOf(command);
  return executed == Index() ? nullptr
                             : std::get_if<kv::TransactionResult>(&*reference_.ResultAt(executed));
}

SimTime ExactlyOnce::TimeOf(const kv::Transact& command) const {
  return committed_at_[ExecutionOf(command).value];
}

void ExactlyOnce::CheckRefused() const {
  for (const auto& [command, operation] : refused_) {
    if (ResultOf(command) != nullptr) {
      std::vector<Evidence> evidence = AnswerEvidence({}, command);
      if (operation.has_value()) {
        evidence.front() = {.kind = Evidence::Kind::kOperation, .operation = *operation};
      }
      throw Violation("refusals are certain",
                      Words(command) + " was reported as certainly not done, and was executed",
                      evidence);
    }
  }
}

}  // namespace lockstep::sim
