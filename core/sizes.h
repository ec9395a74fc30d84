// How many elements the containers of a replica hold, beside its log and its data.

#ifndef LOCKSTEP_CORE_SIZES_H_
#define LOCKSTEP_CORE_SIZES_H_

#include <cstddef>

namespace lockstep {

struct Sizes {
  // Containers of raft::Node.
  std::size_t held_messages = 0;
  std::size_t round_times = 0;
  std::size_t configurations = 0;
  std::size_t uncommitted_entries = 0;  // of a leader
  std::size_t unconfirmed_reads = 0;

  // Containers of the rest of the replica.
  std::size_t request_indexes = 0;  // deadlines and waiters
  std::size_t confirmed_reads = 0;
  std::size_t held_commands = 0;
  std::size_t proposed_commands = 0;
  std::size_t forwarded_commands = 0;
  std::size_t forwards_seen = 0;  // by a leader
  std::size_t digests = 0;
  std::size_t retention_marks = 0;
  std::size_t watch_streams = 0;
  std::size_t value_sets = 0;
  std::size_t large_reads = 0;    // that are admitted, and clients whose reads wait
  std::size_t held_forwards = 0;  // by a leader, until its checkpoint completes
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_SIZES_H_
