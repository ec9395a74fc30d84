// Limits on sessions, on the replies that they keep for retries, and on memory segments.

#ifndef LOCKSTEP_CORE_KV_BOUNDS_H_
#define LOCKSTEP_CORE_KV_BOUNDS_H_

#include <cstddef>
#include <cstdint>

#include "core/kv/types.h"
#include "core/types.h"

namespace lockstep::kv {

// These limits affect the results of commands, so nodes that disagree about them diverge. Changing one changes the
// command format (command.proto).

// One session per client process. At some 200 bytes each without replies they cost megabytes, and
// a client that opens sessions in a loop is stopped before it costs more.
inline constexpr std::size_t kSessionsMax = 10'000;

// A full session table evicts a batch of sessions: first those that have never written, then
// the least recently used. A session that was used within its grace period stays, because its client may be about to
// send a first write or a retry.
inline constexpr std::size_t kSessionsEndedAtOnce = kSessionsMax / 100;
// The grace periods of the two kinds.
inline constexpr Duration kUnwrittenSessionSpared = Seconds(1);
inline constexpr Duration kIdleSessionSpared = Seconds(10);

// A client acknowledges replies with its next command, so a session keeps one reply per command in flight. A client
// with more concurrency should use two sessions.
inline constexpr std::size_t kUnacknowledgedRepliesMax = 1024;

// The size limit for one session's replies, which carry values. One reply may exceed it; so
// may the oldest reply that the client waits for.
inline constexpr std::uint64_t kUnacknowledgedReplyBytesMax = 4 << 20;

// kKeptRepliesBytesMax limits the values in the replies of all sessions. Beyond it, the
// least recently used sessions drop their replies, and record only which commands were executed. A reply above
// kKeptReplyBytesMax is never kept; the reply to a single operation always fits (kCommandBytesMax).
inline constexpr std::uint64_t kKeptReplyBytesMax = 17 << 20;
inline constexpr std::uint64_t kKeptRepliesBytesMax = 64 << 20;

// A keep-alive may be confirmed in memory for this long after the lease's last grant or renewal in the log. A leader
// relies on its predecessors having used the same value, so a change needs a new cluster version.
inline constexpr Duration kRenewalWindow = Seconds(300);

// The bounds that a state machine applies. A server always has these; the simulator gives all members
// of a cluster smaller ones, so that short runs reach them.
struct Bounds {
  std::uint64_t sessions_max = kSessionsMax;
  std::uint64_t unacknowledged_replies_max = kUnacknowledgedRepliesMax;
  std::uint64_t unacknowledged_reply_bytes_max = kUnacknowledgedReplyBytesMax;
  std::uint64_t kept_reply_bytes_max = kKeptReplyBytesMax;
  std::uint64_t kept_replies_bytes_max = kKeptRepliesBytesMax;
  std::uint64_t reply_bytes_max = kReplyBytesMax;
  Duration renewal_window = kRenewalWindow;

  friend bool operator==(const Bounds&, const Bounds&) = default;
};

// The maximum size of a memory segment that holds versions of keys (core/kv/mvcc/versions.h). With malloc's overhead it
// is a whole number of pages.
inline constexpr std::size_t kSegmentBytes = (256 << 10) - 64;

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_BOUNDS_H_
