// Single keys: reads of any consistency, puts, deletes, and conditional puts.

#include "core/kv/command/requests.h"
#include "sim/workload/actions.h"

namespace lockstep::sim {
namespace {

using history::Action;

std::variant<Read, kv::Transaction> Get(const Asking& asking) {
  const PlannedOperation& operation = asking.operation;
  history::Operation& record = asking.record;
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

void LearnWhatIsThere(const Learning& learning) {
  for (std::size_t i = 0; i < learning.result.results.size(); ++i) {
    const history::Value value = ValueOf(std::get<kv::GetResult>(learning.result.results[i]).found);
    learning.believed[learning.operation.keys[i]] = value;
    if (learning.record.action == Action::kGet) {
      learning.record.seen = value;
    } else {
      learning.record.results.emplace_back().value = value;
    }
  }
}

// Records the action and the key in the history. Returns the key.
std::string Change(const Asking& asking, Action action) {
  asking.record.action = action;
  asking.record.key = KeyName(asking.operation.keys.front());
  return asking.record.key;
}

// Like RecordKey(), and also records a unique value.
std::string Write(const Asking& asking, Action action) {
  asking.record.value = asking.values.At(0);
  return Change(asking, action);
}

std::variant<Read, kv::Transaction> CompareAndSet(const Asking& asking) {
  const std::string key = Write(asking, Action::kCas);
  asking.record.expected = asking.believed[asking.operation.keys.front()];
  return kv::CompareAndSetTransaction(key, asking.record.expected, *asking.record.value);
}

void BelieveWhatWasWritten(const Learning& learning) {
  learning.believed[learning.operation.keys.front()] = learning.record.value;
}

void LearnWhetherItWasPut(const Learning& learning) {
  learning.record.succeeded = learning.result.succeeded;
  if (learning.record.succeeded) {
    BelieveWhatWasWritten(learning);
  } else {
    BelieveWhatWasRead(learning);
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
       .ask = Get,
       .learn = LearnWhatIsThere},
      {.action = ClientAction::kPut,
       .name = "put",
       .help = "Puts a unique value.",
       .ask = [](const Asking& asking) -> std::variant<Read, kv::Transaction> {
         const std::string key = Write(asking, Action::kPut);
         return kv::PutTransaction(key, *asking.record.value);
       },
       .learn = BelieveWhatWasWritten},
      {.action = ClientAction::kDelete,
       .name = "delete",
       .help = "Deletes the key.",
       .ask = [](const Asking& asking) -> std::variant<Read, kv::Transaction> {
         return kv::DeleteTransaction(Change(asking, Action::kDelete));
       },
       .learn =
           [](const Learning& learning) {
             const auto& result = std::get<kv::DeleteResult>(learning.result.results.front());
             learning.record.succeeded = result.previous.has_value();
           }},
      {.action = ClientAction::kPutIfAbsent,
       .name = "put-if-absent",
       .help = "Puts if the key is absent.",
       .ask = [](const Asking& asking) -> std::variant<Read, kv::Transaction> {
         const std::string key = Write(asking, Action::kCas);
         return kv::PutIfAbsentTransaction(key, *asking.record.value);
       },
       .learn = LearnWhetherItWasPut},
      {.action = ClientAction::kCompareAndSet,
       .name = "cas",
       .help = "Compare-and-set, from the value that the client last saw.",
       .ask = CompareAndSet,
       .learn = LearnWhetherItWasPut},
  };
}

}  // namespace lockstep::sim
