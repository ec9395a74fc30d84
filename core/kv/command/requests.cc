#include "core/kv/command/requests.h"

#include <algorithm>
#include <utility>
#include <variant>

namespace lockstep::kv {

Transaction PutTransaction(std::string key, std::string value, bool without_previous) {
  Transaction transaction;
  transaction.then.push_back(Put{std::move(key), std::move(value), without_previous});
  return transaction;
}

Transaction DeleteTransaction(std::string key) {
  Transaction transaction;
  transaction.then.push_back(Delete{std::move(key)});
  return transaction;
}

Transaction PutIfAbsentTransaction(std::string key, std::string value) {
  return CompareAndSetTransaction(std::move(key), std::nullopt, std::move(value));
}

Transaction CompareAndSetTransaction(std::string key, std::optional<std::string> expected,
                                     std::string value) {
  Condition condition;
  condition.key = key;
  if (expected.has_value()) {
    condition.target = Target::kValue;
    condition.value = *std::move(expected);
  } else {
    condition.target = Target::kVersion;
    condition.number = 0;
  }
  Transaction transaction;
  transaction.conditions.push_back(std::move(condition));
  // Who expects a value knows it, and who expects none gets none.
  transaction.then.push_back(Put{key, std::move(value), true});
  transaction.otherwise.push_back(Get{std::move(key)});
  return transaction;
}

bool CanWrite(const Transaction& transaction) {
  const auto writes = [](const Operation& operation) {
    const auto* nested = std::get_if<Nested>(&operation);
    return nested != nullptr ? CanWrite(nested->transaction.front())
                             : !std::holds_alternative<Get>(operation) &&
                                   !std::holds_alternative<Range>(operation);
  };
  return std::any_of(transaction.then.begin(), transaction.then.end(), writes) ||
         std::any_of(transaction.otherwise.begin(), transaction.otherwise.end(), writes);
}

bool CanWrite(const Transact& command) {
  return command.invocation.has_value() || CanWrite(command.transaction);
}

TransactionResult InvocationResult(bool succeeded, std::string output) {
  TransactionResult result;
  result.succeeded = succeeded;
  result.results.emplace_back(GetResult{KeyValue{.key = {}, .value = std::move(output)}});
  return result;
}

const Bytes* OutputOf(const TransactionResult& result) {
  const auto* get =
      result.results.size() == 1 ? std::get_if<GetResult>(&result.results.front()) : nullptr;
  return get != nullptr && get->found.has_value() && get->found->key.empty() ? &get->found->value
                                                                             : nullptr;
}

}  // namespace lockstep::kv
