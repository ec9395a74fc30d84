// Replays a log on a state.db that may have corrupt values, and determines which keys are lost (storage/recovery.h).
//
// The index must be intact. It has every key with its revisions and its value's digest, and all leases, users and
// roles, so none of these is ever guessed or dropped. The state machine gets a placeholder for a corrupt value, and
// no version that holds one is kept.

#ifndef LOCKSTEP_STORAGE_SALVAGE_H_
#define LOCKSTEP_STORAGE_SALVAGE_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/bytes.h"
#include "core/kv/command/command_view.h"
#include "core/kv/machine/machine.h"
#include "core/raft/message.h"
#include "storage/state/state_store.h"

namespace lockstep::storage {

// The keys that corruption affects. All other keys are intact.
struct Losses {
  // Keys that are deleted because their current values are corrupt.
  std::set<std::string> lost;
  // Keys that are kept, but that a transaction which depends on a corrupt value may have written or deleted.
  std::set<std::string> uncertain;

  bool empty() const { return lost.empty() && uncertain.empty(); }

  friend bool operator==(const Losses&, const Losses&) = default;
};

class Salvage {
 public:
  struct Result {
    Losses losses;
    std::vector<std::uint64_t> dropped_rows;  // IDs of the machine's rows to omit
    std::uint64_t dropped_digest = 0;         // their share of its digest
  };

  // `machine` was loaded from `state`. Both must outlive this.
  Salvage(kv::Machine* machine, StateStore* state) : machine_(*machine), state_(*state) {}

  // Verifies all values; to be called first. DataLoss if a current row of a user-defined state machine is corrupt: its
  // rows make sense only together.
  absl::Status FindCorruptValues();

  // Applies the next entry. FailedPrecondition if it is for another state machine.
  absl::Status Apply(const raft::Entry& entry);

  Result Finish() const;

 private:
  struct CorruptValue {
    std::string key;
    std::uint64_t bytes = 0;
    std::optional<std::uint64_t> digest;  // of the intact row; none for a copy of a placeholder
    std::optional<Bytes> proven;          // a value from the log that has this digest
  };

  absl::Status CheckHostedRows() const;
  absl::Status Execute(const raft::Entry& entry);
  absl::StatusOr<std::vector<Bytes>> LoadValues(const std::vector<std::uint64_t>& rows);
  // Whether all conditions will come out as with intact values.
  bool IsDecidable(const kv::TransactionView& transaction);
  bool IsDecidable(const kv::ConditionView& condition, const kv::Version& version);
  void MarkWritesUncertain(const kv::TransactionView& transaction);

  kv::Machine& machine_;
  StateStore& state_;
  std::map<std::uint64_t, CorruptValue> corrupt_;  // by row
  // A transaction may have taken the wrong branch. From then on, any key or revision that a later one tests may differ.
  bool may_have_diverged_ = false;
  std::set<std::string> uncertain_;
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_SALVAGE_H_
