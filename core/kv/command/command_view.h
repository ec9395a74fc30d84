// Non-owning views of commands. They point into a log entry, so that applying it copies only the bytes that are stored.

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
#include "core/kv/command/compressed_value.h"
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
  bool without_previous = false;  // for kPut and kDeleteRange
  bool keeps_value = false;       // for kPut, like keeps_lease, value and lease
  bool keeps_lease = false;
  bool is_compressed = false;  // `value` is an encoded CompressedValue
  std::string_view key;
  std::string_view value;
  LeaseId lease;
  std::string_view end;    // for kDeleteRange
  std::size_t index = 0;   // into TransactionView::ranges or ::nested
  std::uint64_t hash = 0;  // the key's hash, set by Store::Expect()

  std::uint64_t value_size() const {
    return is_compressed ? CompressedValue::Of(value).size : value.size();
  }
};

struct TransactionView {
  TransactionView() = default;
  // `transaction` must outlive the view.
  TransactionView(const Transaction& transaction);  // NOLINT(google-explicit-constructor)

  // Nearly all transactions have at most one element in each list.
  absl::InlinedVector<ConditionView, 1> conditions;
  absl::InlinedVector<OperationView, 1> then;
  absl::InlinedVector<OperationView, 1> otherwise;
  // The range reads and nested transactions of both branches.
  std::vector<Range> ranges;
  std::vector<TransactionView> nested;
  // True if all operations are single-key gets, puts and deletes without leases. Such a transaction cannot fail.
  bool is_plain = true;

  // The buffer that the views point into, if known. Stored values can share it.
  const Bytes* source = nullptr;
};

// A command for the user-defined state machine named `machine`.
struct InvocationView {
  std::string_view machine;
  std::string_view input;
};

struct TransactView {
  SessionId session;
  std::uint64_t sequence = 0;
  std::uint64_t acknowledged = 0;  // the client has the replies up to this sequence number
  TransactionView transaction;
  std::optional<InvocationView> invocation = {};
};

using CommandView = std::variant<OpenSession, TransactView, CloseSession, Compact, GrantLease,
                                 RevokeLease, RenewLease, AuthChange, LogIn, RenewToken, SetAlarm,
                                 RecordRenewals, ExpireLeases, StandbyCommand>;

// Decodes a log entry's command without copying: `bytes` must outlive `view`. Returns false, and leaves
// `view` unspecified, if the bytes are malformed.
bool ReadCommand(std::string_view bytes, CommandView& view, Credentials* credentials = nullptr);
// Copies the transaction. A compressed put gets no plain value.
Transaction ToTransaction(const TransactionView& view);
// Returns the lowest cluster version that can decode the command.
std::uint32_t VersionOf(const CommandView& command);

// Returns true if any branch can change a key. A command that cannot is safe to execute again.
bool CanWrite(const TransactionView& transaction);
bool CanWrite(const TransactView& command);

// Returns null unless the command invokes a user's state machine.
const InvocationView* InvocationOf(const CommandView& command);

// Returns true if the command can grow the data. Sessions do not count: their size is bounded, and deletes need them.
bool AddsData(const CommandView& command);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_COMMAND_COMMAND_VIEW_H_
