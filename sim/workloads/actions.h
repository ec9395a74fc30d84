// What clients ask for, a row for each action: its name, its keys, the request that it makes, and
// what a client learns from the answer. A new action is a ClientAction, a row in the file of its
// workload, and what draws it (draw.h).

#ifndef LOCKSTEP_SIM_WORKLOADS_ACTIONS_H_
#define LOCKSTEP_SIM_WORKLOADS_ACTIONS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "core/kv/types.h"
#include "core/random.h"
#include "core/replica.h"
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

// What an operation was answered with: a transaction with the first, a read with the second.
struct Answered {
  const kv::TransactionResult* transaction = nullptr;
  const ReadResult* read = nullptr;
};

struct Learning {
  const PlannedOperation& operation;
  Answered answer;
  Beliefs& believed;
  history::Operation& record;
};

// What a client has heard of a store that it asks for more than single keys.
struct StoreKnowledge {
  Revision revision;            // the latest
  std::vector<LeaseId> leases;  // that were chosen for it
};

// The same for an action that is not part of the history of clients.
struct StoreAsking {
  const PlannedOperation& operation;
  UniqueValues values;
  const StoreKnowledge& known;
  Random& random;
};
using StoreRequest = std::variant<Read, kv::Transaction, kv::Compact, kv::GrantLease,
                                  kv::RevokeLease, kv::RenewLease>;

struct ActionRow {
  ClientAction action;
  const char* name;  // in plans
  const char* help;  // for docs/plans.md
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
  StoreRequest (*ask_store)(const StoreAsking& asking) = nullptr;
  // Or somebody begins to watch, and does so to the end (sim/clients/watchers.h).
  bool watches = false;
  // Or a user runs a script against the real services (sim/users/scripts.h).
  bool is_script = false;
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

#endif  // LOCKSTEP_SIM_WORKLOADS_ACTIONS_H_
