// Sessions and leases end by the cluster's time, which is that of the log's entries: it stands still
// while nothing is written, and so does what is done a little with each entry. So the leader of a silent
// cluster has to write an entry when something is due. The time since the last entry is lost with
// the leader, so it also writes one every 0.7 s while anything can expire. This tells it when.

#ifndef LOCKSTEP_CORE_REPLICA_LOG_CLOCK_H_
#define LOCKSTEP_CORE_REPLICA_LOG_CLOCK_H_

#include "core/kv/machine/machine.h"
#include "core/raft/message.h"
#include "core/raft/node.h"
#include "core/types.h"

namespace lockstep {

class LogClock {
 public:
  // When the node must write something so that time passes; Never() if there is no need.
  Instant NextTick(const raft::Node& node, kv::Machine& machine);

  // Something was written for that at `now`. Sessions that end at about the same time need one
  // entry: the next tick for them is a second later at the earliest.
  void Ticked(Instant now) {
    if (now >= expiry_at_) {
      next_end_ = now + Seconds(1);
    }
  }
  // The proposal was refused. It is retried after `pause`.
  void Refused(Instant now, Duration pause) { try_again_ = now + pause; }

  // About what the cluster's time is now: that of the log's last entry, and what has passed here since
  // NextTick() first saw it.
  ClusterTime Now(const raft::Node& node) const;

 private:
  raft::LogPosition written_;  // of the log's last entry, when it was last looked at
  Instant written_at_;         // when it was new, or later
  Instant expiry_at_;          // of the first session or lease, by the local clock
  // Not before these: the next tick for what ends; any tick.
  Instant next_end_;
  Instant try_again_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_LOG_CLOCK_H_
