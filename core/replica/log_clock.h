// Decides when the leader writes a tick: an empty entry that advances cluster time.
//
// Sessions and tokens expire by the timestamps of log entries, and compaction advances with each entry. So the leader
// of an idle cluster must write a tick when either is due.
//
// Heartbeats carry cluster time, but a restart of all members loses the time since the last entry. To bound that, the
// leader also ticks while anything can expire, at least once in a renewal window. If something has outlived an earlier
// leader, the interval starts at 0.7 s and doubles, so that repeated restarts cannot stop the clock.

#ifndef LOCKSTEP_CORE_REPLICA_LOG_CLOCK_H_
#define LOCKSTEP_CORE_REPLICA_LOG_CLOCK_H_

#include "core/kv/machine/machine.h"
#include "core/raft/message.h"
#include "core/raft/node.h"
#include "core/types.h"

namespace lockstep {

class LogClock {
 public:
  explicit LogClock(Duration renewal_window) : interval_max_(renewal_window) {}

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

  // The leader's clock has shown `time`. A member that is catching up learns it from neither entries nor heartbeats.
  void LeaderReports(ClusterTime time, const raft::Node& node);
  // Estimates cluster time: the latest that the node knows, plus the local time since NextTick() first saw that.
  ClusterTime Now(const raft::Node& node) const;

 private:
  Duration Interval(const raft::Node& node) const;

  Duration interval_max_;
  Term led_;           // the last term in which this node has applied an entry as the leader
  Instant led_since_;  // when it applied the first
  bool has_inherited_ = false;  // something could expire then
  ClusterTime known_;           // Node::cluster_time() at the last NextTick()
  Instant known_at_;            // when NextTick() first saw that, or a new entry
  raft::LogPosition written_;   // the log's last entry at the last NextTick()
  Instant written_at_;          // when NextTick() first saw that entry
  Instant expiry_at_;           // of the first session or token, by the local clock
  raft::ClockReading reported_;
  Instant reported_at_;
  // The earliest times for the next expiry tick, and for any tick.
  Instant next_expiry_tick_;
  Instant retry_at_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_LOG_CLOCK_H_
