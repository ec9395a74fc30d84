#include "sim/check/model/model_machine.h"

#include <cstddef>
#include <exception>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/kv/command/requests.h"
#include "core/kv/machine/hosted_machine.h"
#include "sim/base/violation.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

bool AreWithinLimits(const RowChanges& changes) {
  std::size_t bytes = 0;
  for (const auto& [key, value] : changes) {
    if (key.size() > kRowKeyBytesMax || value.value_or("").size() > kRowValueBytesMax) {
      return false;
    }
    bytes += key.size() + value.value_or("").size();
  }
  return bytes <= kRowChangesBytesMax;
}

kv::TransactionResult ResultAt(Revision revision, const std::optional<std::string>& response) {
  kv::TransactionResult result = kv::InvocationResult(response.has_value(), response.value_or(""));
  result.revision = revision;
  return result;
}

}  // namespace

kv::TransactionResult ModelMachine::Apply(const std::string& command, Index index,
                                          ModelStore& store) {
  const Call apply = [&command](StateMachine& machine) {
    Effect effect{machine.Apply(command)};
    effect.changes = machine.SaveRows();
    return effect;
  };
  const Effect effect = CallBoth(apply, "the command " + Quoted(command), index, store);
  kv::Transaction transaction;
  for (const auto& [key, value] : effect.changes) {
    const std::string row = RowPrefixOf(type_.name) + key;
    transaction.then.push_back(value.has_value()
                                   ? kv::Operation(kv::Put{row, *value, /*without_previous=*/true})
                                   : kv::DeleteRange{{row}, /*without_previous=*/true});
  }
  if (const std::string marker = std::string(kv::kMarkerPrefix) + type_.name;
      !effect.changes.empty() && !store.keys().contains(marker)) {
    transaction.then.emplace_back(kv::Put{marker, "", /*without_previous=*/true});
  }
  store.Execute(transaction);
  if (!effect.response.has_value()) {
    Reload(store);
  }
  return ResultAt(store.revision(), effect.response);
}

kv::TransactionResult ModelMachine::Query(const std::string& query, const ModelStore& store,
                                          Revision revision) const {
  const Call call = [&query](StateMachine& machine) { return Effect{machine.Query(query)}; };
  const Effect effect = revision == store.revision()
                            ? CallBoth(call, "the query " + Quoted(query), Index(), store)
                            : Try(call, *Load(store, revision));
  return ResultAt(revision, effect.response);
}

std::unique_ptr<StateMachine> ModelMachine::Load(const ModelStore& store, Revision revision) const {
  std::unique_ptr<StateMachine> machine = type_.make();
  const kv::Range rows{.keys = {RowPrefixOf(type_.name), RowsEndOf(type_.name)}};
  for (const kv::KeyValue& row : store.Select(rows, revision).found) {
    const std::string key = row.key.substr(rows.keys.key.size());
    try {
      machine->LoadRow(key, row.value.view());
    } catch (const std::exception& exception) {
      throw Violation(
          "state-machine-contract",
          absl::StrCat("SaveRows() stored the row ", Quoted(key), " as ", Quoted(row.value.view()),
                       ", but LoadRow() threw: ", exception.what()),
          {RevisionEvidence(row.mod_revision)});
    }
  }
  return machine;
}

ModelMachine::Effect ModelMachine::Try(const Call& call, StateMachine& machine) {
  try {
    Effect effect = call(machine);
    return effect.response.value_or("").size() <= kMachineResponseBytesMax &&
                   AreWithinLimits(effect.changes)
               ? effect
               : Effect();
  } catch (const Violation&) {
    throw;
  } catch (const std::exception&) {
    return {};
  }
}

std::string ModelMachine::Describe(const Effect& effect, const Effect& other) {
  if (effect.response != other.response) {
    return effect.response.has_value() ? "returned " + Quoted(*effect.response) : "failed";
  }
  RowChanges all = effect.changes;
  all.insert(other.changes.begin(), other.changes.end());
  for (const auto& [key, value] : all) {
    if (!effect.changes.contains(key)) {
      return "did not save the row " + Quoted(key);
    }
    if (const auto found = other.changes.find(key);
        found == other.changes.end() || found->second != value) {
      return value.has_value() ? "saved the row " + Quoted(key) + " as " + Quoted(*value)
                               : "deleted the row " + Quoted(key);
    }
  }
  return "did the same";
}

ModelMachine::Effect ModelMachine::CallBoth(const Call& call, const std::string& what, Index index,
                                            const ModelStore& store) const {
  Effect effect = Try(call, *instance_);
  const Effect loaded = Try(call, *Load(store, store.revision()));
  if (effect == loaded) {
    return effect;
  }
  const std::vector<Evidence> evidence = {
      index == Index() ? Evidence{.kind = Evidence::Kind::kResponded}
                       : Evidence{.kind = Evidence::Kind::kAppended, .index = index},
      RevisionEvidence(store.revision())};
  if (const Effect again = Try(call, *Load(store, store.revision())); again != loaded) {
    throw Violation("state-machine-determinism",
                    absl::StrCat(what, " ", Describe(loaded, again), " on one instance, but ",
                                 Describe(again, loaded), " on another with the same rows"),
                    evidence);
  }
  throw Violation("state-machine-contract",
                  absl::StrCat(what, " ", Describe(effect, loaded),
                               " on the instance that applied all commands, but ",
                               Describe(loaded, effect), " on one that was loaded from the rows"),
                  evidence);
}

kv::TransactionResult WithoutReason(kv::TransactionResult result) {
  if (!result.succeeded && kv::OutputOf(result) != nullptr) {
    result.results = kv::InvocationResult(false, "").results;
  }
  return result;
}

}  // namespace lockstep::sim
