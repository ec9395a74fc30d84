// The bounds of sessions, replies and segments of memory.

#ifndef LOCKSTEP_CORE_KV_BOUNDS_H_
#define LOCKSTEP_CORE_KV_BOUNDS_H_

#include <cstddef>
#include <cstdint>

#include "core/kv/types.h"
#include "core/types.h"

namespace lockstep::kv {

// These bounds decide what is applied, so that nodes that disagree about them diverge: changing one
// is a change of the command format (command.proto).

// One session per client process. At some 200 bytes each without replies they cost megabytes, and
// a client that opens sessions in a loop is stopped before it costs more.
inline constexpr std::size_t kSessionsMax = 10'000;

// From rules 2 on, sessions that nobody seems to need make room for new ones, so many at a time:
// first those that have never written, then those that were idle for longest. None that was used
// within these times: a client is about to write for the first time, or to repeat what it has sent.
inline constexpr std::size_t kSessionsEndedAtOnce = kSessionsMax / 100;
inline constexpr Duration kUnwrittenSessionSpared = Seconds(1);
inline constexpr Duration kIdleSessionSpared = Seconds(10);

// A client acknowledges with its next command, so that it needs as many as it has commands under
// way at once; clients with more than this are better off with two sessions.
inline constexpr std::size_t kUnacknowledgedRepliesMax = 1024;

// Replies carry values, so that their number alone bounds nothing. Reached when a session's replies
// hold so many bytes. One may exceed it; by rules 2 the oldest that the client waits for, as well.
inline constexpr std::uint64_t kUnacknowledgedReplyBytesMax = 4 << 20;

// From rules 2 on, the values in the replies of all sessions cost no more than this together:
// beyond it, the sessions that were idle for longest forget their replies, and remember only which
// commands were executed. A single reply above kKeptReplyBytesMax is not kept at all; that of a
// command with one operation always is (kCommandBytesMax).
inline constexpr std::uint64_t kKeptReplyBytesMax = 17 << 20;
inline constexpr std::uint64_t kKeptRepliesBytesMax = 64 << 20;

// The bounds that a state machine applies. A server always has these; the simulator gives all members
// of a cluster smaller ones, so that short runs reach them.
struct Bounds {
  std::uint64_t sessions_max = kSessionsMax;
  std::uint64_t unacknowledged_replies_max = kUnacknowledgedRepliesMax;
  std::uint64_t unacknowledged_reply_bytes_max = kUnacknowledgedReplyBytesMax;
  std::uint64_t kept_reply_bytes_max = kKeptReplyBytesMax;
  std::uint64_t kept_replies_bytes_max = kKeptRepliesBytesMax;
  std::uint64_t reply_bytes_max = kReplyBytesMax;

  friend bool operator==(const Bounds&, const Bounds&) = default;
};

// The maximum size of a memory segment that holds versions of keys (core/kv/mvcc/versions.h).
// What malloc adds to this leaves a whole number of pages.
inline constexpr std::size_t kSegmentBytes = (256 << 10) - 64;

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_BOUNDS_H_
