#include "core/kv/command/payload.h"

#include <string>
#include <variant>

namespace lockstep::kv {
namespace {

struct OperationPayload {
  std::uint64_t operator()(const Get& get) const { return get.key.size(); }
  std::uint64_t operator()(const Put& put) const { return put.key.size() + put.value.size(); }
  std::uint64_t operator()(const Delete& removal) const { return removal.key.size(); }
  std::uint64_t operator()(const KeyRange& keys) const { return keys.key.size() + keys.end.size(); }
  std::uint64_t operator()(const Range& range) const { return (*this)(range.keys); }
  std::uint64_t operator()(const DeleteRange& removal) const { return (*this)(removal.keys); }
  std::uint64_t operator()(const Nested& nested) const {
    std::uint64_t bytes = 0;
    for (const Transaction& transaction : nested.transaction) bytes += PayloadOf(transaction);
    return bytes;
  }
};

struct ResultPayload {
  std::uint64_t operator()(const GetResult& get) const { return PayloadOf(get.found); }
  std::uint64_t operator()(const PutResult& put) const { return PayloadOf(put.previous); }
  std::uint64_t operator()(const DeleteResult& removal) const {
    return PayloadOf(removal.previous);
  }
  std::uint64_t operator()(const RangeResult& range) const { return PayloadOf(range.found); }
  std::uint64_t operator()(const DeleteRangeResult& removal) const {
    return PayloadOf(removal.previous);
  }
  std::uint64_t operator()(const NestedResult& nested) const {
    std::uint64_t bytes = 0;
    for (const TransactionResult& result : nested.result) bytes += PayloadOf(result);
    return bytes;
  }
};

}  // namespace

std::uint64_t PayloadOf(const Transaction& transaction) {
  std::uint64_t bytes = 0;
  for (const Condition& condition : transaction.conditions) {
    bytes += condition.key.size() + condition.value.size() + condition.end.size();
  }
  for (const auto* branch : {&transaction.then, &transaction.otherwise}) {
    for (const Operation& operation : *branch) bytes += std::visit(OperationPayload(), operation);
  }
  return bytes;
}

std::uint64_t PayloadOf(const std::vector<KeyValue>& key_values) {
  std::uint64_t bytes = 0;
  for (const KeyValue& key_value : key_values) bytes += PayloadOf(key_value);
  return bytes;
}

std::uint64_t PayloadOf(const OperationResult& result) {
  return std::visit(ResultPayload(), result);
}

std::uint64_t PayloadOf(const TransactionResult& result) {
  std::uint64_t bytes = 0;
  for (const OperationResult& each : result.results) bytes += PayloadOf(each);
  return bytes;
}

}  // namespace lockstep::kv
