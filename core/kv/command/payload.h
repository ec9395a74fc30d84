// PayloadOf() returns the total size of the keys and values in a request or response. Memory limits count this size.

#ifndef LOCKSTEP_CORE_KV_COMMAND_PAYLOAD_H_
#define LOCKSTEP_CORE_KV_COMMAND_PAYLOAD_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "core/kv/types.h"

namespace lockstep::kv {

std::uint64_t PayloadOf(const Transaction& transaction);

inline std::uint64_t PayloadOf(const KeyValue& key_value) {
  return key_value.key.size() + key_value.value.size();
}
inline std::uint64_t PayloadOf(const std::optional<KeyValue>& key_value) {
  return key_value.has_value() ? PayloadOf(*key_value) : 0;
}
std::uint64_t PayloadOf(const std::vector<KeyValue>& key_values);
std::uint64_t PayloadOf(const OperationResult& result);
std::uint64_t PayloadOf(const TransactionResult& result);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_COMMAND_PAYLOAD_H_
