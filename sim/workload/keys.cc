// Single keys: reads of any consistency, puts, deletes, and conditional puts.

#include "core/kv/command/requests.h"
#include "sim/workload/actions.h"

namespace lockstep::sim {
namespace {

using history::Action;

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

}  // namespace

std::vector<ActionRow> Actions() {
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
  };
}

}  // namespace lockstep::sim
