// Runs a user-defined StateMachine (core/state_machine.h) on the store.
//
// Its rows are keys, and a command's changes are one revision. So checkpoints, snapshots, digests, backups, watches and
// the quota need not know of it. The instance is only a cache of the rows: it is loaded when it is first needed, and
// discarded whenever it may differ from them.

#ifndef LOCKSTEP_CORE_KV_MACHINE_HOSTED_MACHINE_H_
#define LOCKSTEP_CORE_KV_MACHINE_HOSTED_MACHINE_H_

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "core/kv/command/command_view.h"
#include "core/kv/mvcc/store.h"
#include "core/kv/mvcc/task.h"
#include "core/kv/mvcc/work.h"
#include "core/kv/types.h"
#include "core/state_machine.h"

namespace lockstep::kv {

// The marker key records which user-defined state machine owns rows in a store. It is written with the first row, so
// snapshots and backups carry it. A program without that state machine must not serve the store, because it would let
// clients change the rows.
// The name of the state machine follows the prefix, and the value is empty. No client can put such a key.
inline constexpr std::string_view kMarkerPrefix = "lockstep/.state-machine/";
inline constexpr std::string_view kMarkersEnd = "lockstep/.state-machine0";

class HostedMachine {
 public:
  // `type` is null if this node has none, and must otherwise outlive this.
  void SetType(const StateMachineType* type);

  bool Is(std::string_view name) const { return type_ != nullptr && type_->name == name; }
  // The key range of the state machine's rows. REQUIRES: a type is set.
  const KeyRange& rows() const { return rows_; }
  // Whether either branch puts or deletes a row.
  bool IsWrittenBy(const TransactionView& transaction) const;

  // Both return the response, or the reason for a failure, as a get of the empty key. REQUIRES: a type is set; no entry
  // is applied while the task is paused.
  Task<TransactionResult> Apply(std::string_view command, Store& store, Work& work);
  Task<TransactionResult> Query(std::string_view query, const Store& store, Work& work) const;

  // Drops the instance. Call it before the rows change other than through Apply().
  void Discard();

  // Total size of the rows that were saved since construction. No log entry has them.
  std::uint64_t saved_bytes() const { return saved_bytes_; }

 private:
  // Several tasks may load at once: they share the progress, and it survives a task that is abandoned.
  struct Instance {
    std::unique_ptr<StateMachine> machine;
    std::string next_key;  // the first key that is not loaded
    bool is_loaded = false;
  };

  Task<> Load(const History& history, Work& work) const;
  Task<> LoadPages(const History& history, Work& work) const;
  void LoadRow(const KeyValue& row) const;
  Transaction ToTransaction(RowChanges changes) const;

  const StateMachineType* type_ = nullptr;
  KeyRange rows_;
  mutable Instance instance_;  // not part of the state
  std::uint64_t saved_bytes_ = 0;
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MACHINE_HOSTED_MACHINE_H_
