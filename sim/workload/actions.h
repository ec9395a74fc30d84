// The table of client actions. Each row gives the name, the number of keys, and how to build the request and record the
// response. To add an action, add a ClientAction, a row in its workload's file, and code in sim/plan/generate.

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
#include "server/node/rpc/method_table.h"
#include "sim/history/history.h"
#include "sim/plan/operation.h"

namespace lockstep::sim {

// The values that a client last saw, by key number.
using LastSeenValues = std::map<std::uint64_t, history::Value>;

// Generates values that no other operation writes, so that a read identifies the write that it saw.
struct UniqueValues {
  std::uint64_t operation = 0;  // unique in the run
  std::uint64_t bytes = 0;      // minimum size of each value

  std::string At(std::size_t position) const;
};

// The arguments for building an operation's request.
struct RequestContext {
  const PlannedOperation& operation;
  UniqueValues values;
  LastSeenValues& last_seen;
  Random& random;
  history::Operation& record;
};

// The response to an operation. A read has one GetResult for each key.
struct ResponseContext {
  const PlannedOperation& operation;
  const kv::TransactionResult& result;
  LastSeenValues& last_seen;
  history::Operation& record;
};

class User;  // a simulated caller of the gRPC APIs

// The request of an action that is not part of the history: a native transaction, or any other call. A client with
// a session sends a call of kEtcdTxn that writes in that session.
inline constexpr std::string_view kEtcdTxn = methods::kTxn.path;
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
  // If false, the action has a consistency, and may be retried after any outcome.
  bool writes = true;

  // Builds the request, and records its arguments in the history. A transaction is sent in the client's session, if
  // there is one.
  std::variant<Read, kv::Transaction> (*make_request)(const RequestContext& context) = nullptr;
  // Records the result in the history, and updates the client's last seen values.
  void (*record_result)(const ResponseContext& context) = nullptr;

  // Alternatively, builds a request that is not recorded in the history.
  StoreRequest (*make_unrecorded)(User& user) = nullptr;
  // Alternatively, a script sends its own requests and checks the responses.
  void (*script)(User& user) = nullptr;
  bool lasts = false;  // the script runs until the final progress checks have ended

  bool is_single_request() const { return make_request != nullptr || make_unrecorded != nullptr; }
  bool is_script() const { return !is_single_request() && !lasts; }
};

inline constexpr std::size_t kKeysMax = 16;  // per operation

std::vector<ActionRow> KeyActions();
std::vector<ActionRow> StoreActions();
std::vector<ActionRow> ApiActions();

// Returns all rows, in the order of ClientAction.
const std::vector<ActionRow>& ActionRows();
const ActionRow& RowOf(ClientAction action);

// Formats the operation as in a plan, without its time.
std::string Describe(const PlannedOperation& operation);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_ACTIONS_H_
