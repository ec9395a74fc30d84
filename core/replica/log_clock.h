// Decides when the leader writes a tick: an empty entry that advances cluster time.
//
// Sessions and leases expire by the timestamps of log entries, and compaction advances with each entry. So the leader
// of an idle cluster must write a tick when either is due. A leader change loses the time since the last entry, so the
// leader also ticks every 0.7 s while anything can expire.

#ifndef LOCKSTEP_CORE_REPLICA_LOG_CLOCK_H_
#define LOCKSTEP_CORE_REPLICA_LOG_CLOCK_H_

#include "core/kv/machine/machine.h"
#include "core/raft/message.h"
#include "core/raft/node.h"
#include "core/types.h"

namespace lockstep {

class LogClock {
 public:
  // Returns when the next tick is due, or Instant::Never().
  Instant NextTick(const raft::Node& node, kv::Machine& machine);

  // Records a tick. Ticks for expiries are at least a second apart, so that sessions that expire together share one.
  void Ticked(Instant now) {
    if (now >= expiry_at_) {
      next_expiry_tick_ = now + Seconds(1);
    }
  }
  // Records that the tick's proposal was refused. It is retried after `pause`.
  void Refused(Instant now, Duration pause) { retry_at_ = now + pause; }

  // Estimates cluster time: the timestamp of the last entry, plus the local time since NextTick() first saw it.
  ClusterTime Now(const raft::Node& node) const;

 private:
  raft::LogPosition written_;  // the log's last entry at the last NextTick()
  Instant written_at_;         // when NextTick() first saw that entry
  Instant expiry_at_;          // of the first session or lease, by the local clock
  // The earliest times for the next expiry tick, and for any tick.
  Instant next_expiry_tick_;
  Instant retry_at_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_LOG_CLOCK_H_
