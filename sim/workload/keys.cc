// The actions that the history records: reads of any consistency, puts, deletes, conditional puts and transactions.

#include "core/kv/command/requests.h"
#include "sim/workload/actions.h"

namespace lockstep::sim {
namespace {

using history::Action;

std::string KeyName(std::uint64_t key) { return "k" + std::to_string(key); }

history::Value ValueOf(const std::optional<kv::KeyValue>& key_value) {
  return key_value.has_value() ? history::Value(key_value->value) : std::nullopt;
}

// Updates the last seen values from a transaction's gets. Result i belongs to key i of the operation.
void RememberReadValues(const ResponseContext& context) {
  const std::vector<kv::OperationResult>& results = context.result.results;
  for (std::size_t i = 0; i < results.size(); ++i) {
    if (const auto* get = std::get_if<kv::GetResult>(&results[i])) {
      context.last_seen[context.operation.keys[i]] = ValueOf(get->found);
    }
  }
}

std::variant<Read, kv::Transaction> MakeGet(const RequestContext& context) {
  const PlannedOperation& operation = context.operation;
  history::Operation& record = context.record;
  Read read{.keys = {}, .consistency = operation.consistency, .max_age = operation.max_age};
  record.linearizable = operation.consistency == Consistency::kLinearizable ||
                        operation.consistency == Consistency::kLease;
  for (const std::uint64_t key : operation.keys) {
    read.keys.push_back(KeyName(key));
  }
  if (read.keys.size() == 1) {
    record.action = Action::kGet;
    record.key = read.keys.front();
  } else {
    record.action = Action::kTxn;
    for (const std::string& key : read.keys) {
      record.steps.push_back({.kind = history::Step::Kind::kRead, .key = key, .value = {}});
    }
  }
  return read;
}

void RecordGetResult(const ResponseContext& context) {
  for (std::size_t i = 0; i < context.result.results.size(); ++i) {
    const history::Value value = ValueOf(std::get<kv::GetResult>(context.result.results[i]).found);
    context.last_seen[context.operation.keys[i]] = value;
    if (context.record.action == Action::kGet) {
      context.record.seen = value;
    } else {
      context.record.results.emplace_back().value = value;
    }
  }
}

// Records the action and the key in the history. Returns the key.
std::string RecordKey(const RequestContext& context, Action action) {
  context.record.action = action;
  context.record.key = KeyName(context.operation.keys.front());
  return context.record.key;
}

// Like RecordKey(), and also records a unique value.
std::string RecordKeyAndValue(const RequestContext& context, Action action) {
  context.record.value = context.values.At(0);
  return RecordKey(context, action);
}

std::variant<Read, kv::Transaction> MakeCompareAndSet(const RequestContext& context) {
  const std::string key = RecordKeyAndValue(context, Action::kCas);
  context.record.expected = context.last_seen[context.operation.keys.front()];
  return kv::CompareAndSetTransaction(key, context.record.expected, *context.record.value);
}

void RememberWrittenValue(const ResponseContext& context) {
  context.last_seen[context.operation.keys.front()] = context.record.value;
}

void RecordCasResult(const ResponseContext& context) {
  context.record.succeeded = context.result.succeeded;
  if (context.record.succeeded) {
    RememberWrittenValue(context);
  } else {
    RememberReadValues(context);
  }
}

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

std::vector<ActionRow> KeyActions() {
  return {
      {.action = ClientAction::kGet,
       .name = "get",
       .help = "Reads its keys at one revision.",
       .keys_max = kKeysMax,
       .writes = false,
       .make_request = MakeGet,
       .record_result = RecordGetResult},
      {.action = ClientAction::kPut,
       .name = "put",
       .help = "Puts a unique value.",
       .make_request = [](const RequestContext& context) -> std::variant<Read, kv::Transaction> {
         const std::string key = RecordKeyAndValue(context, Action::kPut);
         return kv::PutTransaction(key, *context.record.value);
       },
       .record_result = RememberWrittenValue},
      {.action = ClientAction::kDelete,
       .name = "delete",
       .help = "Deletes the key.",
       .make_request = [](const RequestContext& context) -> std::variant<Read, kv::Transaction> {
         return kv::DeleteTransaction(RecordKey(context, Action::kDelete));
       },
       .record_result =
           [](const ResponseContext& context) {
             const auto& result = std::get<kv::DeleteResult>(context.result.results.front());
             context.record.succeeded = result.previous.has_value();
           }},
      {.action = ClientAction::kPutIfAbsent,
       .name = "put-if-absent",
       .help = "Puts if the key is absent.",
       .make_request = [](const RequestContext& context) -> std::variant<Read, kv::Transaction> {
         const std::string key = RecordKeyAndValue(context, Action::kCas);
         return kv::PutIfAbsentTransaction(key, *context.record.value);
       },
       .record_result = RecordCasResult},
      {.action = ClientAction::kCompareAndSet,
       .name = "cas",
       .help = "Compare-and-set, from the value that the client last saw.",
       .make_request = MakeCompareAndSet,
       .record_result = RecordCasResult},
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
