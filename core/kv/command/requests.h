// The common requests, as the one transaction type that the machine executes.

#ifndef LOCKSTEP_CORE_KV_COMMAND_REQUESTS_H_
#define LOCKSTEP_CORE_KV_COMMAND_REQUESTS_H_

#include <optional>
#include <string>

#include "core/kv/types.h"

namespace lockstep::kv {

Transaction PutTransaction(std::string key, std::string value, bool without_previous = false);
Transaction DeleteTransaction(std::string key);

// Puts if the key is absent; else changes nothing and reads it.
Transaction PutIfAbsentTransaction(std::string key, std::string value);

// Puts `value` if the key's value is `expected` (nullopt: if the key is absent); else changes
// nothing and reads it.
Transaction CompareAndSetTransaction(std::string key, std::optional<std::string> expected,
                                     std::string value);

// Whether executing it can change a key, whatever its conditions say. What cannot may be executed
// again without harm.
bool CanWrite(const Transaction& transaction);
bool CanWrite(const Transact& command);

// The result of an Invocation, in a form that sessions store already: a get of the empty key, which no transaction
// has. `output` is the state machine's response or, if it has failed, the reason.
TransactionResult InvocationResult(bool succeeded, std::string output);
// Null for any other result.
const Bytes* OutputOf(const TransactionResult& result);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_COMMAND_REQUESTS_H_
