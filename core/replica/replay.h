// Tracks whether a restarted member has caught up with the state that it served before.
//
// A member starts from its last checkpoint, which may be far older. The commit index is not stored, so after a crash
// any entry may have been applied, or may never be committed. The member serves no local state until a leader settles
// that.

#ifndef LOCKSTEP_CORE_REPLICA_REPLAY_H_
#define LOCKSTEP_CORE_REPLICA_REPLAY_H_

#include <optional>
#include <variant>

#include "core/kv/command/command_view.h"
#include "core/kv/machine/machine.h"
#include "core/raft/log.h"
#include "core/raft/message.h"
#include "core/types.h"

namespace lockstep {

class Replay {
 public:
  // `last` is the last entry that an earlier process of member `self` may have applied. With
  // `is_committed`, that process has recorded it at a clean stop.
  Replay(NodeId self, raft::LogPosition last, bool is_committed)
      : self_(self), last_(last), is_committed_(is_committed) {}

  // Must be called whenever `machine` has changed.
  void Applied(const kv::Machine& machine) {
    if (is_done_) {
      return;
    }
    // An entry of a later term follows all that was ever committed of the old log.
    const bool has_log =
        machine.applied_index() >= last_.index || machine.summary().applied_term > last_.term;
    // A member that is rebuilt from its peers has lost its log. The entry that adds it again follows
    // all that it had applied.
    is_done_ = has_log && machine.membership().membership.Find(self_) != nullptr;
  }

  // Whether the state is at least as new as any that this member has served.
  bool is_done() const { return is_done_; }

  // Must be called once, at the start: examines the entries of `log` that the replay has yet to apply.
  void Scan(const raft::Log& log, Index applied) {
    kv::CommandView command;
    for (Index index = applied.Next(); index <= last_.index && !enables_auth_;
         index = index.Next()) {
      const raft::Entry& entry = log.At(index);
      const auto* change =
          entry.kind == raft::EntryKind::kCommand && kv::ReadCommand(entry.payload.view(), command)
              ? std::get_if<kv::AuthChange>(&command)
              : nullptr;
      enables_auth_ = change != nullptr && change->action == kv::AuthChange::Action::kEnable;
    }
  }

  // Whether the rest of the replay may enable authentication. A member that is rebuilt from its peers does not know
  // what it had applied, but has nothing to protect until it receives an entry.
  bool MayEnableAuth(const kv::Machine& machine, const raft::Log& log) const {
    return !is_done_ && (enables_auth_ || (log.last_index() != Index() &&
                                           machine.membership().membership.Find(self_) == nullptr));
  }

  // Returns the index at which the replay completes, if it needs no leader and only waits for values.
  std::optional<Index> EndsAt(Index applied) const {
    return is_committed_ && applied < last_.index ? std::optional(last_.index) : std::nullopt;
  }

 private:
  NodeId self_;
  raft::LogPosition last_;
  bool is_committed_;
  bool enables_auth_ = false;
  bool is_done_ = false;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_REPLAY_H_
