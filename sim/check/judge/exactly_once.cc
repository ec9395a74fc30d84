#include "sim/check/judge/exactly_once.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "core/kv/command/requests.h"
#include "sim/base/fail.h"
#include "sim/check/model/model_limits.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

std::string LeaseText(const std::optional<kv::LeaseInfo>& lease) {
  return !lease.has_value()
             ? "no such lease"
             : absl::StrCat("lease ", lease->lease.value, " (TTL ",
                            lease->time_to_live.ns / 1'000'000, " ms, ", lease->keys.size(),
                            " keys, expiry at ", lease->ends.value, " ns)");
}

// The first of `sessions` that differs from `others`.
std::string FirstDifferent(const std::vector<kv::SessionInfo>& sessions,
                           const std::vector<kv::SessionInfo>& others) {
  const auto session =
      std::mismatch(sessions.begin(), sessions.end(), others.begin(), others.end()).first;
  if (session == sessions.end()) {
    return absl::StrCat("only ", sessions.size(), " sessions");
  }
  return absl::StrCat("session ", session->id.value, " (owner '", session->owner, "', TTL ",
                      session->time_to_live.ns, " ns, idle for ", session->idle.ns, " ns, ",
                      session->replies, " kept replies of ", session->reply_bytes, " bytes)");
}

std::string CommandText(const kv::Command& command) {
  const auto* transact = std::get_if<kv::Transact>(&command);
  if (transact == nullptr || transact->session == SessionId()) {
    return "the command '" + Describe(command) + "'";
  }
  return Sentence("sequence ", transact->sequence, " of session ", transact->session);
}

// Reports that the node's state at `applied` is wrong, because of the entry at `index` or an earlier one.
[[noreturn]] void FailAsDifferent(NodeId node, Index index, Index applied, const std::string& held,
                                  const std::string& expected) {
  Fail("reference-state",
       {when::Applied(node, applied), when::Executed(index), when::Appended(node, index)}, node,
       "has ", held, " after index ", applied, ", but executing each committed entry once gives ",
       expected);
}

}  // namespace

void ExactlyOnce::Committed(const CanonicalLog& canonical, SimTime now) {
  while (reference_.last_index() < canonical.last_index()) {
    committed_at_.push_back(std::max(now, committed_at_.back() + Duration{1}));
    reference_.Apply(canonical.At(reference_.last_index().Next()).entry);
  }
}

void ExactlyOnce::Applied(NodeId node, Index before, const kv::Machine& machine) const {
  const Index applied = machine.applied_index();
  // The keys of a standby that loads a snapshot belong to no revision. All of them are compared when it has finished.
  const auto is_seeding = [this](Index index) {
    return reference_.ModeAt(index) == kv::ClusterMode::kSeeding;
  };
  for (Index index = std::max(before.Next(), reference_.base());
       index <= applied && !is_seeding(applied); index = index.Next()) {
    for (const ModelStore::Change& change : is_seeding(index.Previous()) && !is_seeding(index)
                                                ? std::span(reference_.store().changes())
                                                : reference_.ChangesBy(index)) {
      const std::string& key = change.key;
      const std::optional<kv::KeyValue> expected = reference_.At(key, applied);
      std::optional<kv::KeyValue> held;
      if (const kv::Version* const version = machine.store().history().Find(key)) {
        // The check must not change the cache. A value that is only on disk is checked when it is read.
        held = version->ToKeyValue(/*with_value=*/false);
        if (version->has_value()) {
          held->value = version->value();
        } else if (expected.has_value() && expected->value.size() == version->value_size()) {
          held->value = expected->value;
        }
      }
      if (held != expected) {
        FailAsDifferent(node, index, applied, KeyValueText(key, held), KeyValueText(key, expected));
      }
    }
  }
  if (machine.revision() != reference_.RevisionAt(applied)) {
    FailAsDifferent(node, applied, applied, Sentence("revision ", machine.revision()),
                    Sentence("revision ", reference_.RevisionAt(applied)));
  }
  // The model keeps the rest of the state only for its last index.
  if (applied == reference_.last_index()) {
    CheckNonKeyState(node, machine);
  }
}

void ExactlyOnce::CheckNonKeyState(NodeId node, const kv::Machine& machine) const {
  const Index applied = machine.applied_index();
  const ModelStore& store = reference_.store();
  const Revision compacted = machine.store().history().compacted();
  if (compacted != store.compacted()) {
    FailAsDifferent(node, applied, applied, Sentence("compaction revision ", compacted),
                    Sentence("compaction revision ", store.compacted()));
  }
  if (const std::string held = reference_.auth().DifferenceFrom(machine.auth(), true);
      !held.empty()) {
    FailAsDifferent(node, applied, applied, held, "the auth state of the reference model");
  }
  if (machine.ListSessions() != reference_.sessions()) {
    FailAsDifferent(node, applied, applied,
                    FirstDifferent(machine.ListSessions(), reference_.sessions()),
                    FirstDifferent(reference_.sessions(), machine.ListSessions()));
  }
  for (const auto& [id, lease] : store.leases()) {
    const kv::LeaseInfo expected{.lease = id,
                                 .time_to_live = lease.time_to_live,
                                 .ends = ModelStore::ExpiryOf(lease),
                                 .keys = store.KeysOf(id),
                                 .owner = lease.owner};
    const std::optional<kv::LeaseInfo> held = machine.FindLease(id);
    if (held != expected) {
      FailAsDifferent(node, lease.entry, applied, LeaseText(held), LeaseText(expected));
    }
  }
  if (machine.store().leases().size() != store.leases().size()) {
    FailAsDifferent(node, applied, applied, Sentence(machine.store().leases().size(), " leases"),
                    Sentence(store.leases().size(), " leases"));
  }
  if (const std::string held = UsageDifference(machine, reference_.auth(), store); !held.empty()) {
    FailAsDifferent(node, applied, applied, held, "the counts of the reference model");
  }
}

// Returns the response, and the entries that hold the command.
std::vector<Evidence> ExactlyOnce::ResponseEvidence(NodeId node, const kv::Command& command) const {
  std::vector<Evidence> evidence = {{.kind = Evidence::Kind::kResponded, .node = node}};
  const std::vector<Index>* entries = reference_.EntriesWith(command);
  for (std::size_t i = 0; entries != nullptr && i < entries->size(); ++i) {
    evidence.push_back(when::Appended(NodeId(), (*entries)[i]));
  }
  return evidence;
}

void ExactlyOnce::Responded(NodeId node, const kv::Command& command,
                            const kv::CommandResult& result) const {
  const auto* transact = std::get_if<kv::Transact>(&command);
  const auto* done = std::get_if<kv::TransactionResult>(&result);
  // A read-only command may be executed again, so its response may come from any execution.
  if (transact != nullptr && transact->session != SessionId() && done != nullptr &&
      kv::CanWrite(*transact)) {
    const Reference::Execution* executed =
        reference_.ExecutedInSession(transact->session, transact->sequence);
    if (executed == nullptr || executed->result != *done) {
      Fail("exactly-once", ResponseEvidence(node, command), node, "returned a result at revision ",
           done->revision, " for ", CommandText(command), ", but ",
           executed == nullptr
               ? "no committed entry executed that command"
               : Sentence("its only execution, at index ", executed->index,
                          ", gave a different result at revision ", executed->result.revision));
    }
    return;
  }
  const std::vector<Index>* entries = reference_.EntriesWith(command);
  const bool known = entries != nullptr &&
                     std::any_of(entries->begin(), entries->end(),
                                 [&](Index index) { return reference_.ResultAt(index) == result; });
  if (!known) {
    Fail("exactly-once", ResponseEvidence(node, command), node, "returned a result for ",
         CommandText(command), ", but ",
         entries == nullptr ? "no committed entry holds that command"
                            : "no committed entry with that command gave this result");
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
  return committed_at_[ExecutionOf(command).value - reference_.base().value];
}

Revision ExactlyOnce::RevisionBefore(SimTime time) const {
  const auto later = std::lower_bound(committed_at_.begin() + 1, committed_at_.end(), time);
  return reference_.RevisionAt(
      {reference_.base().value + static_cast<std::uint64_t>(later - committed_at_.begin() - 1)});
}

void ExactlyOnce::CheckNotExecuted(const kv::Transact& command,
                                   std::optional<std::uint64_t> operation) const {
  if (ResultOf(command) != nullptr) {
    std::vector<Evidence> evidence = ResponseEvidence({}, command);
    if (operation.has_value()) {
      evidence.front() = {.kind = Evidence::Kind::kOperation, .operation = *operation};
    }
    throw Violation("certain-refusal",
                    absl::StrCat(CommandText(command),
                                 " was reported as certainly not done, but was executed at index ",
                                 ExecutionOf(command).value),
                    evidence);
  }
}

}  // namespace lockstep::sim
