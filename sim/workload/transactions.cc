// Multi-key transactions, with and without a condition.

#include "sim/workload/actions.h"

namespace lockstep::sim {
namespace {

using Kind = history::Step::Kind;

// Adds a put or a delete to both the transaction and its history record.
void Write(const Asking& asking, std::size_t position, kv::Transaction& transaction) {
  const std::string key = KeyName(asking.operation.keys[position]);
  if (position > 0 && asking.random.Chance(1, 5)) {
    transaction.then.emplace_back(kv::Delete{key});
    asking.record.steps.push_back({.kind = Kind::kWrite, .key = key, .value = std::nullopt});
  } else {
    const std::string value = asking.values.At(position);
    transaction.then.emplace_back(kv::Put{key, value});
    asking.record.steps.push_back({.kind = Kind::kWrite, .key = key, .value = value});
  }
}

std::variant<Read, kv::Transaction> Transaction(const Asking& asking) {
  history::Operation& record = asking.record;
  record.action = history::Action::kTxn;
  kv::Transaction transaction;
  const std::string first = KeyName(asking.operation.keys.front());
  transaction.then.emplace_back(kv::Get{first});
  record.steps.push_back({.kind = Kind::kRead, .key = first, .value = {}});
  for (std::size_t i = 1; i < asking.operation.keys.size(); ++i) {
    Write(asking, i, transaction);
  }
  if (asking.random.Chance(1, 3)) {
    // Test that an operation sees the earlier writes of its transaction.
    const std::string value = asking.values.At(asking.operation.keys.size());
    transaction.then.emplace_back(kv::Put{first, value});
    record.steps.push_back({.kind = Kind::kWrite, .key = first, .value = value});
    transaction.then.emplace_back(kv::Get{first});
    record.steps.push_back({.kind = Kind::kRead, .key = first, .value = {}});
  }
  return transaction;
}

std::variant<Read, kv::Transaction> Transfer(const Asking& asking) {
  history::Operation& record = asking.record;
  record.action = history::Action::kCondTxn;
  kv::Transaction transaction;
  // The condition is that the first key still has its last seen value, or is still absent.
  const std::string first = KeyName(asking.operation.keys.front());
  const history::Value expected = asking.believed[asking.operation.keys.front()];
  kv::Condition condition;
  condition.key = first;
  if (expected.has_value()) {
    condition.value = *expected;
  } else {
    condition.target = kv::Target::kVersion;
  }
  transaction.conditions.push_back(condition);
  record.conditions.push_back(
      {.kind = history::Condition::Kind::kEqual, .key = first, .value = expected});
  for (std::size_t i = 0; i < asking.operation.keys.size(); ++i) {
    const std::string key = KeyName(asking.operation.keys[i]);
    transaction.otherwise.emplace_back(kv::Get{key});
    record.else_steps.push_back({.kind = Kind::kRead, .key = key, .value = {}});
    Write(asking, i, transaction);
  }
  return transaction;
}

void LearnResults(const Learning& learning) {
  for (const kv::OperationResult& each : learning.result.results) {
    const auto* get = std::get_if<kv::GetResult>(&each);
    learning.record.results.emplace_back().value =
        get != nullptr ? ValueOf(get->found) : std::nullopt;
  }
}

void LearnTransfer(const Learning& learning) {
  LearnResults(learning);
  learning.record.succeeded = learning.result.succeeded;
  if (!learning.record.succeeded) {
    BelieveWhatWasRead(learning);
  }
}

}  // namespace

std::vector<ActionRow> TransactionActions() {
  return {
      {.action = ClientAction::kTransaction,
       .name = "txn",
       .help = "Reads the first key and writes the others, atomically.",
       .keys_min = 2,
       .keys_max = kKeysMax,
       .ask = Transaction,
       .learn = LearnResults},
      {.action = ClientAction::kTransfer,
       .name = "transfer",
       .help = "Writes all keys if the first has the value that the client last saw; otherwise "
               "reads all.",
       .keys_min = 2,
       .keys_max = kKeysMax,
       .ask = Transfer,
       .learn = LearnTransfer},
  };
}

}  // namespace lockstep::sim
