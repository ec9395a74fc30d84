// What a Raft server is told once, at its start.

#ifndef LOCKSTEP_CORE_RAFT_CONFIG_H_
#define LOCKSTEP_CORE_RAFT_CONFIG_H_

#include <cstdint>
#include <string>

#include "core/types.h"

namespace lockstep::raft {

struct Config {
  ClusterId cluster;
  NodeId id;
  Incarnation incarnation;  // of the node's files

  // A follower campaigns after hearing nothing for a time drawn from [1, 2) times this (§3.4).
  Duration election_timeout = Milliseconds(1000);
  // The leader lets each peer hear from it this often. At most a third of the election timeout.
  Duration heartbeat_interval = Milliseconds(100);
  // A node whose disk has stored nothing for this long while something waits for it does not lead:
  // it steps down if others can take over, and does not campaign.
  Duration disk_stall_timeout = Milliseconds(5000);
  // An append, or a part of a snapshot, counts as lost once it is unanswered for this long, unless
  // Node::MessagesLost() has said so before. The time begins when the follower last acknowledged
  // anything. It is longer by what the bytes need on a slow link, up to four times as long after a
  // first loss, and for an append at least twice what the way was seen to take.
  Duration retransmit_timeout = Milliseconds(500);
  Duration snapshot_timeout = Milliseconds(5000);

  // Elections without the full timeout (core/raft/failure_detector.cc): when the leader is silent and refuses
  // connections, and after a restart. Neither applies with lease_reads.
  bool fast_failover = false;
  bool early_election = false;
  // The first election needs a pre-vote of every voter, which one with data never grants. Otherwise a majority of
  // nodes that have lost their files would start an empty cluster.
  bool unanimous_bootstrap = false;

  // Whether leaders may answer reads by a lease that this node is part of. It then promises a
  // leader that it has heard from to vote for nobody else for an election timeout, and uses such
  // promises when it leads. It votes for nobody within an election timeout of its start, because it
  // may have promised before. Nodes may differ: one that promises nothing is never part of a lease.
  bool lease_reads = false;
  // How many microseconds a clock may gain or lose in a second of true time. Leases and reads of
  // bounded staleness are only correct if no clock drifts more than this. Below 1,000,000.
  std::int64_t clock_drift_ppm = 10'000;

  // Bounds of one AppendEntries (one entry is always allowed) and of those under way to one peer.
  std::uint64_t append_entries_max = 256;
  std::uint64_t append_bytes_max = 1 << 20;
  std::uint64_t appends_in_flight_max = 64;
  // The smallest window (core/raft/window.h). Less than the default says more of the time that a
  // message takes than of what a link carries.
  std::uint64_t window_bytes_min = 64 << 10;

  // The maximum number of messages that wait until a term or a vote is durable.
  std::uint64_t held_messages_max = 1024;
  // The leader refuses proposals while this many bytes are appended but not committed.
  std::uint64_t uncommitted_bytes_max = 64 << 20;

  // Applied entries that stay in the log after a checkpoint, for followers that lag a little.
  std::uint64_t entries_retained = 10'000;
  // The bytes that these entries may have together, unless a live follower lacks them. The default
  // is what a fast disk writes in a fraction of a second and a link of 1 Gbit/s carries in an eighth
  // of a second: a follower that lags by more is better off with the data itself than with a leader that
  // needs much more memory than its data.
  std::uint64_t entries_retained_bytes = 16 << 20;

  // The size of a snapshot's parts, about (one row is always allowed), and how many bytes of
  // snapshots go out in a second, to all followers together.
  std::uint64_t snapshot_part_bytes = 1 << 20;
  std::uint64_t snapshot_bytes_per_second = 32 << 20;
  // A snapshot's view stays open for `snapshot_kept` after its last use, so that a follower can resume
  // the transfer. While a follower needs it, the leader also keeps the log that follows the snapshot,
  // up to `snapshot_log_bytes_max` plus the bytes of the snapshot that it has sent, of which at most
  // `snapshot_log_growth_max` count. Beyond that, followers get a newer snapshot. The entries that a
  // live follower lacks are kept up to `snapshot_log_bytes_max`, too.
  Duration snapshot_kept = Milliseconds(60'000);
  std::uint64_t snapshot_log_bytes_max = 512 << 20;
  std::uint64_t snapshot_log_growth_max = std::uint64_t{1} << 40;

  // Whether the owner carries out SpillJobs. The limits above then apply only to memory: beyond them, a leader keeps
  // the entries that a follower needs on disk.
  bool spills_log = false;
  // A leader spills this much more than the size of its data, unless a snapshot is in flight. With 0, it spills nothing
  // for a silent follower.
  std::uint64_t spill_bytes_max = 1 << 30;
};

// While no more than this has passed on one clock, less than `span` has passed in true time and on
// every other clock, if all keep the bound of `drift_ppm`. Of spans above an hour an hour counts.
Duration SurelyWithin(Duration span, std::int64_t drift_ppm);

// Empty if `config` can work, else what is wrong with it, in words.
std::string Validate(const Config& config);

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_CONFIG_H_
