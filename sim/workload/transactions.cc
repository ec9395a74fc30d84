// Multi-key transactions, with and without a condition.

#include "sim/workload/actions.h"

namespace lockstep::sim {
namespace {

using StepKind = history::Step::Kind;

// Adds a put or a delete to both the transaction and its history record.
void AddWrite(const RequestContext& context, std::size_t position, kv::Transaction& transaction) {
  const std::string key = KeyName(context.operation.keys[position]);
  if (position > 0 && context.random.Chance(1, 5)) {
    transaction.then.emplace_back(kv::Delete{key});
    context.record.steps.push_back({.kind = StepKind::kWrite, .key = key, .value = std::nullopt});
  } else {
    const std::string value = context.values.At(position);
    transaction.then.emplace_back(kv::Put{key, value});
    context.record.steps.push_back({.kind = StepKind::kWrite, .key = key, .value = value});
  }
}

std::variant<Read, kv::Transaction> MakeTransaction(const RequestContext& context) {
  history::Operation& record = context.record;
  record.action = history::Action::kTxn;
  kv::Transaction transaction;
  const std::string first = KeyName(context.operation.keys.front());
  transaction.then.emplace_back(kv::Get{first});
  record.steps.push_back({.kind = StepKind::kRead, .key = first, .value = {}});
  for (std::size_t i = 1; i < context.operation.keys.size(); ++i) {
    AddWrite(context, i, transaction);
  }
  if (context.random.Chance(1, 3)) {
    // Test that an operation sees the earlier writes of its transaction.
    const std::string value = context.values.At(context.operation.keys.size());
    transaction.then.emplace_back(kv::Put{first, value});
    record.steps.push_back({.kind = StepKind::kWrite, .key = first, .value = value});
    transaction.then.emplace_back(kv::Get{first});
    record.steps.push_back({.kind = StepKind::kRead, .key = first, .value = {}});
  }
  return transaction;
}

std::variant<Read, kv::Transaction> MakeTransfer(const RequestContext& context) {
  history::Operation& record = context.record;
  record.action = history::Action::kCondTxn;
  kv::Transaction transaction;
  // The condition is that the first key still has its last seen value, or is still absent.
  const std::string first = KeyName(context.operation.keys.front());
  const history::Value expected = context.last_seen[context.operation.keys.front()];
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
  for (std::size_t i = 0; i < context.operation.keys.size(); ++i) {
    const std::string key = KeyName(context.operation.keys[i]);
    transaction.otherwise.emplace_back(kv::Get{key});
    record.else_steps.push_back({.kind = StepKind::kRead, .key = key, .value = {}});
    AddWrite(context, i, transaction);
  }
  return transaction;
}

void RecordTxnResults(const ResponseContext& context) {
  for (const kv::OperationResult& each : context.result.results) {
    const auto* get = std::get_if<kv::GetResult>(&each);
    context.record.results.emplace_back().value =
        get != nullptr ? ValueOf(get->found) : std::nullopt;
  }
}

void RecordTransferResult(const ResponseContext& context) {
  RecordTxnResults(context);
  context.record.succeeded = context.result.succeeded;
  if (!context.record.succeeded) {
    RememberReadValues(context);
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
       .make_request = MakeTransaction,
       .record_result = RecordTxnResults},
      {.action = ClientAction::kTransfer,
       .name = "transfer",
       .help = "Writes all keys if the first has the value that the client last saw; otherwise "
               "reads all.",
       .keys_min = 2,
       .keys_max = kKeysMax,
       .make_request = MakeTransfer,
       .record_result = RecordTransferResult},
  };
}

}  // namespace lockstep::sim
