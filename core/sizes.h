// The element counts of a replica's containers, other than its log and its data.

#ifndef LOCKSTEP_CORE_SIZES_H_
#define LOCKSTEP_CORE_SIZES_H_

#include <cstddef>

namespace lockstep {

struct Sizes {
  // Containers of raft::Node.
  std::size_t held_messages = 0;  // waiting for a durable term or vote
  std::size_t round_times = 0;    // start times of heartbeat rounds
  std::size_t configurations = 0;
  std::size_t uncommitted_entries = 0;  // leader only
  std::size_t unconfirmed_reads = 0;

  // Containers of the rest of the replica.
  std::size_t request_indexes = 0;  // deadlines and waiters
  std::size_t confirmed_reads = 0;
  std::size_t held_commands = 0;  // have started, and wait for admission again
  std::size_t proposed_commands = 0;
  std::size_t forwarded_commands = 0;
  std::size_t forwards_seen = 0;    // leader only, for deduplication
  std::size_t digests = 0;          // hashes of the data, kept to detect divergence
  std::size_t retention_marks = 0;  // revision samples for auto-compaction
  std::size_t watch_streams = 0;
  std::size_t value_sets = 0;   // tasks that wait for values from disk
  std::size_t large_reads = 0;  // admitted reads, and clients with waiting reads
  // Forwarded commands that wait for admission at a leader.
  std::size_t held_forwards = 0;
  std::size_t lease_calls = 0;     // leader only: keep-alives and queries that wait
  std::size_t lease_renewals = 0;  // in memory
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_SIZES_H_
