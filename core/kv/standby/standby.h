// The part of the state machine that makes a cluster a standby, or fences it. It executes each StandbyCommand.
//
// Its rows are the StandbyRow, and the fragments of a revision that is too large for one entry.

#ifndef LOCKSTEP_CORE_KV_STANDBY_STANDBY_H_
#define LOCKSTEP_CORE_KV_STANDBY_STANDBY_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/kv/auth/auth.h"
#include "core/kv/format/small_rows.h"
#include "core/kv/machine/sessions.h"
#include "core/kv/mvcc/store.h"
#include "core/kv/mvcc/task.h"
#include "core/kv/mvcc/work.h"
#include "core/kv/standby/codec.h"
#include "core/kv/types.h"

namespace lockstep::kv {

class Standby {
 public:
  // Loads Contents::standby. Returns nullopt and sets `error` if the rows are malformed.
  static std::optional<Standby> FromRows(std::vector<Row> rows, std::string* error);

  const StandbyState& state() const { return row_.state; }
  bool is_active() const { return state().mode == ClusterMode::kActive; }
  bool is_seeding() const { return state().mode == ClusterMode::kSeeding; }
  // Returns the number of a session, lease, user or role that the entry with this index creates.
  Index NumberAt(Index index) const { return {index.value + row_.number_offset}; }

  // The entry that is being applied, and the rest of the state.
  struct Context {
    Index index;
    Term term;
    ClusterTime time;
    Store& store;
    Auth& auth;
    Sessions& sessions;
    Work& work;
  };
  // The arguments must outlive the task.
  Task<CommandResult> Execute(const StandbyCommand& command, const Context& context);

  std::uint64_t staged_bytes() const { return staged_bytes_; }
  const SmallRows& rows() const { return rows_; }
  void TakeDelta(Delta& delta) { rows_.TakeDelta(delta); }

 private:
  using Outcome = Task<std::optional<Reason>>;

  Outcome SetState(const StandbyCommand& command, const Context& context);
  // Dispatches the actions that need a standby.
  Outcome Replicate(const StandbyCommand& command, const Context& context);
  Outcome Apply(std::string_view data, const Context& context);
  // Checks that the changes of the reader's next revision continue their keys' histories.
  Task<bool> ContinuesHistory(ChangeReader changes, const Context& context) const;
  Outcome EraseKeys(std::string_view data, const Context& context);
  Outcome SetLeases(std::string_view data, const Context& context);
  std::optional<Reason> SetAuth(std::string_view data, const Context& context);

  void Stage(std::string fragment);
  void DiscardStaged();
  // Returns a number that is above all earlier ones, and below those of later entries.
  Index TakeNumber(Index index);

  StandbyRow row_;
  std::uint64_t staged_ = 0;  // the fragments are numbered from 1 to this
  std::uint64_t staged_bytes_ = 0;
  SmallRows rows_;
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_STANDBY_STANDBY_H_
