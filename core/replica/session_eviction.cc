#include "core/replica/session_eviction.h"

#include <algorithm>
#include <functional>

namespace lockstep {

std::vector<SessionId> SessionsToEvict(std::vector<kv::SessionInfo> sessions,
                                       std::uint64_t bytes_max) {
  // More than necessary, so that one pass over all sessions serves many writes.
  const std::uint64_t target = bytes_max / 4 * 3;
  std::uint64_t bytes = 0;
  for (const kv::SessionInfo& session : sessions) {
    bytes += session.reply_bytes;
  }
  std::ranges::stable_sort(sessions, std::greater(), &kv::SessionInfo::idle);
  std::vector<SessionId> evicted;
  for (const kv::SessionInfo& session : sessions) {
    if (bytes > target && session.reply_bytes > target / sessions.size()) {
      evicted.push_back(session.id);
      bytes -= session.reply_bytes;
    }
  }
  return evicted;
}

}  // namespace lockstep
