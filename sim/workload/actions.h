// What clients ask for, a row for each action: its name, its keys, the request that it makes, and
// what a client learns from the answer. A new action is a ClientAction, a row in the file of its
// workload, and what draws it (draw.h).

#ifndef LOCKSTEP_SIM_WORKLOAD_ACTIONS_H_
#define LOCKSTEP_SIM_WORKLOAD_ACTIONS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "core/kv/types.h"
#include "core/random.h"
#include "core/replica.h"
#include "google/protobuf/message.h"
#include "sim/history/history.h"
#include "sim/plan/operation.h"

namespace lockstep::sim {

// What a client believes that keys hold, by the keys' numbers in the plan.
using Beliefs = std::map<std::uint64_t, history::Value>;

// Values that no other operation of the run writes, so that a read tells which write it saw.
struct UniqueValues {
  std::uint64_t operation = 0;  // a number that no other operation has
  std::uint64_t bytes = 0;      // of each value, at least

  std::string At(std::size_t position) const;
};

// An operation that a client is about to ask for.
struct Asking {
  const PlannedOperation& operation;
  UniqueValues values;
  Beliefs& believed;
  Random& random;
  history::Operation& record;
};

// The response to an operation. A read has one GetResult for each key.
struct Learning {
  const PlannedOperation& operation;
  const kv::TransactionResult& result;
  Beliefs& believed;
  history::Operation& record;
};

class User;

// The request of an action that is not part of the history: a native transaction, or any other call. A client with
// a session sends a call of kEtcdTxn that writes in that session.
inline constexpr char kEtcdTxn[] = "/etcdserverpb.KV/Txn";
struct StoreCall {
  const char* method;
  std::unique_ptr<google::protobuf::Message> request;
};
using StoreRequest = std::variant<kv::Transaction, StoreCall>;

struct ActionRow {
  ClientAction action;
  const char* name;  // in plans
  const char* help;  // for docs/simulator/plans.md
  std::size_t keys_min = 1;
  std::size_t keys_max = 1;
  // Else it may be repeated whatever came of it, and asks for a consistency.
  bool writes = true;

  // Makes the request, and fills in what the history says of the arguments. A transaction is sent
  // in the client's session, if it has one.
  std::variant<Read, kv::Transaction> (*ask)(const Asking& asking) = nullptr;
  // Fills in what the history says of the result, and what the client believes from now on.
  void (*learn)(const Learning& learning) = nullptr;

  // In place of both: makes a request that the history says nothing of.
  StoreRequest (*ask_store)(User& user) = nullptr;
  // Or a user runs this script, which judges its responses itself.
  void (*script)(User& user) = nullptr;
  bool lasts = false;  // the script runs until the liveness phase has ended

  bool is_of_client() const { return ask != nullptr || ask_store != nullptr; }
  bool is_script() const { return !is_of_client() && !lasts; }
};

inline constexpr std::size_t kKeysMax = 16;  // of one operation

// The actions of one workload.
std::vector<ActionRow> KeyActions();
std::vector<ActionRow> TransactionActions();
std::vector<ActionRow> StoreActions();
std::vector<ActionRow> ApiActions();

// All of them, in the order of ClientAction.
const std::vector<ActionRow>& ActionRows();
const ActionRow& RowOf(ClientAction action);

// One line, as in a plan.
std::string Describe(const PlannedOperation& operation);

// ---- For the rows

std::string KeyName(std::uint64_t key);
history::Value ValueOf(const std::optional<kv::KeyValue>& key_value);

// Believes what a transaction has read of the operation's keys, one after the other.
void BelieveWhatWasRead(const Learning& learning);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_ACTIONS_H_
