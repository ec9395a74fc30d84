// Commands as the bytes of their entries hold them: who applies one copies only what is to stay.

#ifndef LOCKSTEP_CORE_KV_COMMAND_COMMAND_VIEW_H_
#define LOCKSTEP_CORE_KV_COMMAND_COMMAND_VIEW_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <variant>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "core/bytes.h"
#include "core/kv/types.h"

namespace lockstep::kv {

struct ConditionView {
  std::string_view key;
  Target target = Target::kValue;
  Comparison comparison = Comparison::kEqual;
  std::string_view value;
  std::uint64_t number = 0;
  std::string_view end;
};

struct OperationView {
  enum class Kind : std::uint8_t { kGet = 1, kPut, kDelete, kRange, kDeleteRange, kNested };
  Kind kind = Kind::kGet;
  bool without_previous = false;  // of a put, and of the delete of a range
  bool keeps_value = false;       // of a put, like the next ones
  bool keeps_lease = false;
  std::string_view key;
  std::string_view value;
  LeaseId lease;
  std::string_view end;    // of the delete of a range
  std::size_t more = 0;    // where a range or a nested transaction is in those of the transaction
  std::uint64_t hash = 0;  // of the key, once Store::Expect() knows it
};

struct TransactionView {
  TransactionView() = default;
  // Implicit: it is the same transaction, which must outlive this.
  TransactionView(const Transaction& transaction);  // NOLINT(google-explicit-constructor)

  // Nearly all have one of each at most.
  absl::InlinedVector<ConditionView, 1> conditions;
  absl::InlinedVector<OperationView, 1> then;
  absl::InlinedVector<OperationView, 1> otherwise;
  // Of both branches.
  std::vector<Range> ranges;
  std::vector<TransactionView> nested;
  // It has nothing but gets, puts and deletes of keys, without leases: it can always be executed.
  bool is_plain = true;

  // What all of this points into, if it is known: values that are put can share it.
  const Bytes* source = nullptr;
};

struct InvocationView {
  std::string_view machine;
  std::string_view input;
};

struct TransactView {
  SessionId session;
  std::uint64_t sequence = 0;
  std::uint64_t acknowledged = 0;
  TransactionView transaction;
  std::optional<InvocationView> invocation = {};
};

using CommandView = std::variant<OpenSession, TransactView, CloseSession, Compact, GrantLease,
                                 RevokeLease, RenewLease, AuthChange, LogIn, RenewToken, SetAlarm>;

// What DecodeCommand() (core/kv/codec.h) makes of the same bytes, which must outlive the view. False
// for what that refuses: the view is then worth nothing.
bool ReadCommand(std::string_view bytes, CommandView& view, Credentials* credentials = nullptr);
std::uint32_t VersionOf(const CommandView& command);

// Whether executing it can change a key, whatever its conditions say. What cannot may be executed
// again without harm.
bool CanWrite(const TransactionView& transaction);
bool CanWrite(const TransactView& command);

// Null unless it is a command for a state machine.
const InvocationView* InvocationOf(const CommandView& command);

// The same command, which must outlive the view.
CommandView ViewOf(const Command& command);

// Whether executing it can leave more data than before. What sessions keep is bounded
// (core/kv/machine/sessions.h), and deletes need them.
bool AddsData(const CommandView& command);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_COMMAND_COMMAND_VIEW_H_
